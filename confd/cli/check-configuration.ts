/**
 * `--check-config`: loads all resources and templates as a normal run would, and prints errors and warnings. Does not
 * contact any backend.
 */

import { readSecretKeys } from '../../client/secrets/key-file.ts';
import { silentLogger, toErrorMessage } from '../../lib/log/log.ts';
import { isProxyTarget } from '../proxies/proxy-target.ts';
import { ProxyTemplate } from '../proxies/proxy-template.ts';
import { AcceptedTemplates } from '../render/accepted-templates.ts';
import { describeLiteralOutsideKeys } from '../render/outside-keys.ts';
import { findRolloutConflict } from '../render/rollout-conflict.ts';
import { describeServiceTypo, type RejectedEdit } from '../render/service-typo.ts';
import { loadResources, type ProxyFlag, resolveTemplateDir } from '../resources/conf-directory.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import { TemplateCache } from '../templates/template-cache.ts';
import type { Settings } from './settings.ts';

const CHECKING = { log: silentLogger, noop: false, syncOnly: false };

/** Returns false if there are errors. */
export async function checkConfiguration(
  settings: Settings,
  variables: NodeJS.ProcessEnv,
  print: (text: string) => void,
  proxy?: ProxyFlag,
): Promise<boolean> {
  const problems: string[] = [];
  const notes: string[] = [...settings.warnings];
  const confDir = settings.proxy?.confDir ?? settings.confDir;
  const templates = new TemplateCache(resolveTemplateDir(confDir));
  const environment = settings.backends.includes('env') ? variables : undefined;
  const accepted = new AcceptedTemplates({ confDir, stateDir: settings.stateDir, log: silentLogger, noop: true });
  let count = 0;
  try {
    const {
      resources,
      errors,
      warnings: skipped,
    } = await loadResources({ ...settings, confDir, proxy, environment, preview: true });
    notes.push(...skipped.map(({ file, message }) => `${file}: ${message}`));
    problems.push(...errors.map(({ message }) => message));
    for (const resource of resources) {
      const { file, warnings, templates: all } = resource;
      notes.push(...warnings.map((warning) => `${file}: ${warning}`));
      count += all.length;
      for (const template of all) {
        const saved = await accepted.readSaved(template);
        if (saved !== undefined) templates.restore(saved);
        const typo = settings.allowEmptyServices ? undefined : await accepted.readRejectedEdit(template);
        await checkTemplate(file, template, templates, typo, { problems, notes });
      }
      const conflict = findRolloutConflict(resource, templates);
      if (conflict !== undefined) problems.push(`${file}: ${conflict}`);
    }
  } catch (error) {
    problems.push(toErrorMessage(error));
  }
  if (settings.secretKeyFile !== undefined) {
    await readSecretKeys(settings.secretKeyFile).catch((error: unknown) => problems.push(toErrorMessage(error)));
  }
  for (const note of notes) print(`warning: ${note}\n`);
  for (const problem of problems) print(`error: ${problem}\n`);
  if (problems.length === 0) print(`${count} ${count === 1 ? 'template' : 'templates'}: no errors found\n`);
  return problems.length === 0;
}

/** Compiles one template of the resource in `file`, and appends what it finds to `problems` and `notes`. */
async function checkTemplate(
  file: string,
  template: TemplateResource,
  templates: TemplateCache,
  typo: RejectedEdit | undefined,
  { problems, notes }: { problems: string[]; notes: string[] },
): Promise<void> {
  const { src, engine } = template;
  try {
    const proxyTemplate = isProxyTarget(template) ? new ProxyTemplate(template, templates, CHECKING) : undefined;
    const compiled = await (proxyTemplate?.load() ?? templates.load(src, engine));
    if (typo !== undefined && typo.edit === compiled.sources?.digest)
      problems.push(`${file}: rejected when it was last rendered: ${describeServiceTypo(typo)}`);
    problems.push(...(proxyTemplate?.includeProblems ?? []));
    if (proxyTemplate?.ignoredIncludes !== undefined) notes.push(proxyTemplate.ignoredIncludes);
    if (compiled.warning !== undefined) notes.push(`${src}: ${compiled.warning}`);
    const outside = describeLiteralOutsideKeys(template, compiled);
    if (outside !== undefined) notes.push(`${file}: ${outside}`);
  } catch (error) {
    problems.push(`${file}: ${toErrorMessage(error)}`);
  }
}

/** Plans and makes the changes to a proxy's resource, template and main file. No edit is lost without a backup. */
import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { DEFAULT_PROXY_SETTINGS, type ProxyName, type ProxySettings } from '../../../confd/proxies/common/settings.ts';
import { GENERATED_MARK, RESOURCE_NAME, TEMPLATE_NAME } from '../../../confd/proxies/common/setup.ts';
import { readProxySettings } from '../../../confd/proxies/flags.ts';
import { addInclude, MAIN_FILE } from '../../../confd/proxies/nginx/main-file.ts';
import { inspectHost, PROXIES } from '../../../confd/proxies/proxies.ts';
import { resolveIncludeDir } from '../../../confd/proxies/proxy-template.ts';
import { formatResource, replaceSettings } from '../../../confd/proxies/resource-text.ts';
import { formatCopy, readPorts, recognizeCopy } from '../../../confd/proxies/template-copy.ts';
import { parseResources, type Resource } from '../../../confd/resources/template-resource.ts';
import { fileError, readAndParseFile, setupError } from '../setup/files.ts';

const NGINX_DEFAULT_SITE = '/etc/nginx/sites-enabled/default';

type Flags = Parameters<typeof readProxySettings>[1] & {
  readonly values: { readonly force: boolean; readonly output: string; readonly 'write-template': boolean };
};

export interface ProxyPlan {
  readonly settings: ProxySettings;
  /** Returns the lines to print. */
  apply(): string[];
}

/** What a resource file and its template set up. */
interface Setup {
  readonly settings: ProxySettings;
  readonly dest: string;
  readonly socket: string | undefined;
}

/** Throws if a file is in the way and --force is not set. Without --force, earlier settings and edits are kept. */
export async function planProxyFiles(name: ProxyName, confDir: string, flags: Flags): Promise<ProxyPlan> {
  const { force, output, 'write-template': writesTemplate } = flags.values;
  const [resourcePath, templatePath] = [
    join(confDir, 'conf.d', RESOURCE_NAME),
    join(confDir, 'templates', TEMPLATE_NAME),
  ];
  const [oldResource, oldTemplate] = [read(resourcePath), read(templatePath)];
  const previous = parseSetup(oldResource, oldTemplate);
  const kept = previous?.settings.name === name && !force ? previous : undefined;
  const settings = readProxySettings(name, flags, kept?.settings);
  const resource = kept
    ? replaceSettings(oldResource!, settings)
    : formatResource(PROXIES[name].describePackaged(), settings);
  const { dest, socket } = parseSetup(resource, undefined)!;
  if (output === '' && !existsSync(`/etc/${name}`))
    throw setupError(`/etc/${name} does not exist; install ${name} first`);
  const options = await inspectHost({ ...settings, socket });
  const template = writesTemplate
    ? formatCopy(PROXIES[name].formatTemplate(options), resolveIncludeDir(templatePath))
    : undefined;

  const isEdited = oldTemplate !== undefined && (recognizeCopy(oldTemplate)?.isEdited ?? true);
  // Settings are part of a template's text, so new ones would not reach an edited template.
  const fitsEdited = previous === undefined || isDeepStrictEqual(settings, previous.settings);
  const keepsTemplate = isEdited && fitsEdited && !force && !writesTemplate;
  const replaced = [
    ...(isEdited && !keepsTemplate ? [templatePath] : []),
    ...(kept === undefined && oldResource !== undefined && oldResource !== resource ? [resourcePath] : []),
    ...(previous?.dest !== dest && read(dest)?.startsWith(GENERATED_MARK) === false ? [dest] : []),
  ];
  if (replaced.length > 0 && !force) {
    throw setupError(`use --force to replace these files; copies are kept in ${confDir}:\n  ${replaced.join('\n  ')}`);
  }

  const apply = (): string[] => {
    const lines = replaced.map((path) => backUp(path, confDir));
    // Scripts copy their own template into this directory.
    attempt(dirname(templatePath), (path) => mkdirSync(path, { recursive: true }));
    if (name === 'nginx') lines.push(...includeInMainFile(dest, confDir));
    // In this order, a running renderer always has a template.
    if (template !== undefined && template !== oldTemplate) lines.push(write(templatePath, template));
    if (resource !== oldResource) lines.push(write(resourcePath, resource));
    if (keepsTemplate) lines.push(describeKeptTemplate(templatePath));
    else if (template === undefined && oldTemplate !== undefined) {
      attempt(templatePath, rmSync);
      lines.push(`removed ${templatePath}; the renderer now uses its built-in template`);
    }
    // nginx would otherwise load both files.
    if (name === 'nginx' && previous?.settings.name === name && previous.dest !== dest && existsSync(previous.dest))
      attempt(dest, (path) => renameSync(previous.dest, path));
    if (name === 'nginx' && existsSync(NGINX_DEFAULT_SITE))
      lines.push(`note: ${NGINX_DEFAULT_SITE} answers for hosts without a route`);
    return lines;
  };
  return { settings, apply };
}

function describeKeptTemplate(path: string): string {
  return `note: ${path} has your edits, so the renderer uses it instead of the built-in template
  To get Roster's fixes, move the edits to ${resolveIncludeDir(path)}/, and repeat this command with --force.`;
}

/** Returns undefined unless the resource is a valid one for a proxy. */
function parseSetup(resourceText: string | undefined, templateText: string | undefined): Setup | undefined {
  let resources: Resource[];
  try {
    resources = parseResources('', resourceText ?? '', {
      templateDir: '',
      prefix: '',
      prefixMode: 'replace',
      preview: true,
    });
  } catch {
    return undefined;
  }
  for (const { templates, reload } of resources) {
    const { dest, proxy } = templates.find(({ src }) => src === TEMPLATE_NAME) ?? {};
    if (dest === undefined) continue;
    // The resource of version 0.4.0 has no settings.
    const kind = reload.confirmation?.kind;
    const name = proxy?.name ?? (kind === 'status' ? 'caddy' : kind);
    const { httpPort, httpsPort, hasAccessLog, oldWorkerTimeoutMs } = proxy ?? {
      ...DEFAULT_PROXY_SETTINGS,
      ...readPorts(templateText ?? ''),
    };
    return (
      name && {
        settings: { name, httpPort, httpsPort, hasAccessLog, oldWorkerTimeoutMs },
        dest,
        socket: reload.haproxySocket,
      }
    );
  }
  return undefined;
}

function includeInMainFile(dest: string, confDir: string): string[] {
  const main = existsSync(MAIN_FILE) ? readAndParseFile(MAIN_FILE, String) : '';
  const changed = addInclude(main, dest);
  if (changed === main) return [];
  const saved = backUp(MAIN_FILE, confDir);
  attempt(dirname(dest), (path) => mkdirSync(path, { recursive: true }));
  write(MAIN_FILE, changed);
  return [saved, `added an include for ${dirname(dest)} to ${MAIN_FILE}, after your own servers`];
}

const read = (path: string): string | undefined => (existsSync(path) ? readAndParseFile(path, String) : undefined);

/** Never replaces an earlier copy. */
function backUp(path: string, confDir: string): string {
  const base = join(confDir, `${basename(path)}.orig`);
  let copy = base;
  for (let number = 2; existsSync(copy); number++) copy = `${base}.${number}`;
  attempt(copy, () => {
    mkdirSync(confDir, { recursive: true });
    copyFileSync(path, copy);
  });
  return `saved ${path} as ${copy}`;
}

function write(path: string, text: string): string {
  attempt(path, () => {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  });
  return `wrote ${path}`;
}

function attempt(path: string, change: (path: string) => void): void {
  try {
    change(path);
  } catch (error) {
    throw fileError('write', path, error);
  }
}

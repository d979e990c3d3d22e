/** Decides whether a proxy's resource uses the built-in template or the user's `routes.tmpl`, and what that template supports. */
import { sleep } from '../../lib/async/wait.ts';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { isAbsent } from './includes/include-files.ts';
import { REMOVAL_WAIT_MS } from './includes/include-store.ts';
import { type ProxyTarget, resolveIncludeDir, usesDefaultDir } from './proxy-target.ts';
import { hasOtherSettings, isOutdated, recognizeCopy, UNMARKED_VERSION } from './template-copy.ts';

export interface TemplateSource {
  readonly isBuiltIn: boolean;
  /** Set if the user's copy was made with other settings than the resource has. */
  readonly hasStaleSettings: boolean;
  /** Set if `routes.tmpl` is a copy of an older built-in template, even if it is not used. */
  readonly outdatedVersion: string | undefined;
}

export interface TemplateFeatures {
  readonly appliesIncludes: boolean;
  readonly appliesOptions: boolean;
  readonly countsRequests: boolean;
  readonly answersChallenges: boolean;
  /** Whether nginx's template defines the variables for request IDs, which the data then refers to. */
  readonly definesRequestIds: boolean;
  readonly readsCanaries: boolean;
  readonly appliesRedirects: boolean;
  readonly servesPorts: boolean;
}

export const BUILT_IN: TemplateSource = { isBuiltIn: true, hasStaleSettings: false, outdatedVersion: undefined };

/** Warns of an outdated copy, unless it was the `previous` source too. */
export async function findTemplateSource(
  target: ProxyTarget,
  previous: TemplateSource,
  log: Logger,
): Promise<TemplateSource> {
  const { src, proxy } = target;
  const wasUsed = proxy !== undefined && !previous.isBuiltIn;
  if (usesDefaultDir(target) || !(await isPresent(src, wasUsed)))
    return { ...BUILT_IN, isBuiltIn: proxy !== undefined };
  const text = readFileOrEmpty(src);
  const copy = recognizeCopy(text);
  const outdatedVersion = copy !== undefined && isOutdated(copy) ? copy.version : undefined;
  if (outdatedVersion !== undefined && outdatedVersion !== previous.outdatedVersion) {
    const remedy = copy?.isEdited
      ? `run roster init renderer --proxy, copy your edits to ${resolveIncludeDir(src)}, and then delete the template`
      : 'run roster init renderer --proxy to use the built-in template';
    const message = `the template is an outdated copy, which lacks later fixes; ${remedy}`;
    log.warn({ template: src, copiedFrom: outdatedVersion }, message);
  }
  // An unmarked copy does not configure the proxy's process, so `roster confd --proxy` cannot use it.
  const isBuiltIn = proxy?.standalone !== undefined && outdatedVersion === UNMARKED_VERSION;
  const hasStaleSettings = proxy !== undefined && !isBuiltIn && hasOtherSettings(text, proxy);
  return { isBuiltIn, hasStaleSettings, outdatedVersion };
}

/** A user's template has a feature only if it reads the feature's fields. */
export function detectFeatures({ isBuiltIn }: TemplateSource, template: CompiledTemplate): TemplateFeatures {
  const reads = (...names: string[]): boolean =>
    isBuiltIn || names.every((name) => template.outline().fields.has(name));
  return {
    appliesIncludes: reads('Includes'),
    appliesOptions: reads('Options', 'Guards'),
    countsRequests: reads('CountsFile'),
    answersChallenges: reads('Challenge'),
    definesRequestIds: reads('CanDefineMaps'),
    readsCanaries: reads('Canary'),
    appliesRedirects: reads('Redirect'),
    servesPorts: reads('TcpPorts'),
  };
}

/** A file that cannot be examined counts as present, because it may contain authentication. */
async function isPresent(path: string, wasUsed: boolean): Promise<boolean> {
  const exists = async (): Promise<boolean> => !(await isAbsent(path, wasUsed));
  return (await exists()) || (wasUsed && sleep(REMOVAL_WAIT_MS).then(exists));
}

/** Provides the template of a proxy's resource: the user's `routes.tmpl` if it exists, and otherwise the built-in one. */
import { stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { sleep } from '../../lib/async/wait.ts';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import type { Logger } from '../../lib/log/log.ts';
import { ProblemLog } from '../../lib/log/problem-log.ts';
import { REPORTED_ITEMS_MAX, type RoutingReport, type UnservedHost } from '../../model/routing-report.ts';
import type { Refusals } from '../routes/refusals.ts';
import type { RouteCatalog } from '../routes/route-catalog.ts';
import type { EngineSetting } from '../templates/engine-choice.ts';
import type { TemplateCache } from '../templates/template-cache.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { resolveCertificateFolder, writeCertificateFolder } from './caddy/certificate-folder.ts';
import { matchReservedHosts } from './caddy/https-hosts.ts';
import { findProgram } from './common/build.ts';
import { describeChallenge } from './common/challenge.ts';
import type { ProxyOptions } from './common/settings.ts';
import { INCLUDE_DIR_NAME, TEMPLATE_NAME, type TemplateOptions } from './common/setup.ts';
import { listIncludeNames } from './common/sites.ts';
import { type CountsFile, chooseCountsFile } from './counts-file.ts';
import { resolveLookupFile, writeLookupFile } from './haproxy/lookup-files.ts';
import {
  ALL_HOSTS,
  GLOBAL,
  hasIncludeFiles,
  type Includes,
  isAbsent,
  NO_INCLUDES,
  resolveInclude,
} from './includes/include-files.ts';
import { IncludeStore, REMOVAL_WAIT_MS } from './includes/include-store.ts';
import { acceptAll, withoutFaults } from './options/apply-options.ts';
import { CombinationChecker } from './options/combination-checker.ts';
import { inspectHost, PROXIES } from './proxies.ts';
import { checkCertificates, checkCombinations, checkIncludes } from './sample-check.ts';
import { hasOtherSettings, isOutdated, recognizeCopy, UNMARKED_VERSION } from './template-copy.ts';
import { buildTemplateData } from './template-data.ts';

export interface ProxyTarget {
  readonly src: string;
  readonly dest: string;
  readonly engine: EngineSetting | undefined;
  /** Undefined if the resource has no proxy settings, and so no built-in template and no include files. */
  readonly proxy?: ProxyOptions | undefined;
  readonly countsFile?: string | undefined;
}

export interface ProxyTemplateSettings {
  readonly log: Logger;
  readonly stateDir?: string | undefined;
  /** Set if nothing may be written. */
  readonly noop: boolean;
  /** Set if no checks may run. */
  readonly syncOnly: boolean;
  /** Set if the output is printed, so that it cannot refer to other generated files. */
  readonly onOutput?: unknown;
  readonly catalog?: { readonly routes: Pick<RouteCatalog, 'notifyChange' | 'https'> } | undefined;
}

/** A user's template gets the routes with options only if it reads these fields. */
const OPTION_FIELDS = ['Options', 'Guards'];

export const isProxyTarget = ({ src, proxy }: ProxyTarget): boolean =>
  proxy !== undefined || basename(src) === TEMPLATE_NAME;

const usesDefaultDir = ({ proxy }: ProxyTarget): boolean => proxy?.standalone?.defaultConfDir !== undefined;

export const resolveIncludeDir = (src: string): string => join(dirname(src), INCLUDE_DIR_NAME);

export class ProxyTemplate {
  readonly #target: ProxyTarget;
  readonly #cache: TemplateCache;
  readonly #settings: ProxyTemplateSettings;
  readonly #store: IncludeStore;
  readonly #problemLog: ProblemLog<{ problem: string }>;
  /** Valid until the proxy's program changes. */
  #host: { readonly stamp: string; readonly options: TemplateOptions } | undefined;
  #loaded: { base: CompiledTemplate; includes: Includes; template: CompiledTemplate } | undefined;
  /** Undefined if no checks may run. */
  #checker: CombinationChecker | undefined;
  #refusals: Refusals | undefined;
  #countsFile: CountsFile = { path: '' };
  #hasOwnTemplate = false;
  #appliesIncludes = true;
  #hasStaleSettings = false;
  #outdatedVersion: string | undefined;
  #exportedDigest: string | undefined = '';
  /** The hosts of the last render. */
  #hosts: readonly string[] = [];

  constructor(target: ProxyTarget, cache: TemplateCache, settings: ProxyTemplateSettings) {
    const { log, stateDir, noop, syncOnly } = settings;
    const isChecked = !noop && !syncOnly;
    this.#target = target;
    this.#cache = cache;
    this.#settings = settings;
    this.#problemLog = new ProblemLog(log, 'include file problem');
    this.#store = new IncludeStore(resolveIncludeDir(target.src), {
      check: async (texts) => (isChecked ? checkIncludes(texts, this.#host!.options, target.dest) : undefined),
      statePath: isChecked && stateDir !== undefined ? join(stateDir, 'includes.json') : undefined,
      isOptional: usesDefaultDir(target),
      log,
    });
  }

  /** One sentence for each include file or setting that cannot be used. */
  get includeProblems(): string[] {
    const stale = `${this.#target.src} was copied with other values of --trusted-proxies or --https-redirect, which still apply; write it again, or delete it`;
    return [...(this.#hasStaleSettings ? [stale] : []), ...this.#store.problems];
  }

  /** Those of the last render. Undefined unless the template applies options. */
  get refusals(): Refusals | undefined {
    return this.#refusals;
  }

  /** Where the proxy logs requests for counting. Empty if it does not. */
  get countsFile(): string {
    return this.#countsFile.path;
  }

  /** Whether the last render has to be repeated after {@link checkOptions}. */
  get lacksChecks(): boolean {
    return this.#checker?.isIncomplete ?? false;
  }

  async checkOptions(): Promise<void> {
    await this.#checker?.settle();
  }

  /** Explains why the include files have no effect, if there are any. */
  get ignoredIncludes(): string | undefined {
    const { src, proxy } = this.#target;
    const directory = resolveIncludeDir(src);
    if ((proxy !== undefined && this.#appliesIncludes) || !hasIncludeFiles(directory)) return undefined;
    const cause =
      proxy === undefined
        ? 'the resource has no proxy settings; run roster init renderer --proxy'
        : `${src} does not apply them; delete it to use the built-in template`;
    return `the files in ${directory} are ignored, because ${cause}`;
  }

  /**
   * Returns the same object until the template or an include changes. Rejects if either is unusable or unknown.
   * `isFailing` is set if the last update of the file failed.
   */
  async load(isFailing = false): Promise<CompiledTemplate> {
    const { src, engine, proxy } = this.#target;
    const hasCopy = !usesDefaultDir(this.#target) && (await this.#findOwnTemplate());
    const text = hasCopy ? readFileOrEmpty(src) : '';
    this.#noteVersion(text);
    if (proxy === undefined) {
      this.#logProblems();
      return this.#cache.load(src, engine);
    }
    // An unmarked copy does not configure the proxy's process, so `roster confd --proxy` cannot use it.
    this.#hasOwnTemplate = hasCopy && !(proxy.standalone && this.#outdatedVersion === UNMARKED_VERSION);
    this.#hasStaleSettings = this.#hasOwnTemplate && hasOtherSettings(text, proxy);
    const options = await this.#inspectHost(proxy);
    const includes = await this.#store.refresh(isFailing);
    const builtIn = this.#hasOwnTemplate ? undefined : PROXIES[proxy.name].formatTemplate(options);
    const base = await this.#cache.load(src, engine, builtIn);
    this.#appliesIncludes = !this.#hasOwnTemplate || base.outline().fields.has('Includes');
    const previousCountsFile = this.countsFile;
    this.#chooseCountsFile(proxy, base);
    if (base !== this.#loaded?.base || includes !== this.#loaded.includes || this.countsFile !== previousCountsFile) {
      this.#checker = this.#createChecker(includes);
      this.#loaded = { base, includes, template: this.#bind(base, includes, proxy) };
    }
    this.#checker?.recheck(isFailing);
    this.#logProblems();
    return this.#loaded.template;
  }

  /** Adds what is wrong with the template and the include files. */
  extendReport(report: RoutingReport): RoutingReport {
    const version = this.#outdatedVersion;
    const includeProblems = this.#listProblems().slice(0, REPORTED_ITEMS_MAX);
    const blocked = this.#listBlockedHosts();
    return {
      ...report,
      ...(blocked.length > 0 && { unserved: [...blocked, ...(report.unserved ?? [])] }),
      ...(includeProblems.length > 0 && { includeProblems }),
      ...(version !== undefined && { outdatedTemplate: { path: this.#target.src, version } }),
    };
  }

  /** Summarizes the problems of the include files. */
  get trouble(): string | undefined {
    const [first, ...others] = this.#listProblems();
    return others.length === 0 ? first : `${first} (and ${others.length} more; see the log)`;
  }

  #listProblems(): string[] {
    return [this.ignoredIncludes ?? [], this.includeProblems].flat();
  }

  #logProblems(): void {
    this.#problemLog.update(this.#listProblems().map((problem) => ({ problem })));
  }

  #listBlockedHosts(): UnservedHost[] {
    const { blocked } = this.#loaded?.includes ?? NO_INCLUDES;
    if (blocked.size === 0 || !this.#appliesIncludes) return [];
    const explain = (name: string): string =>
      `it answers 503, because ${resolveInclude(resolveIncludeDir(this.#target.src), name)} is unusable`;
    const general = [GLOBAL, ALL_HOSTS].find((name) => blocked.has(name));
    if (general !== undefined) return [{ reason: explain(general) }];
    const hosts = this.#hosts.flatMap((host) => {
      const name = listIncludeNames(host).find((each) => blocked.has(each));
      return name === undefined ? [] : { host, reason: explain(name) };
    });
    return hosts.length <= REPORTED_ITEMS_MAX
      ? hosts
      : [{ reason: 'many hosts answer 503, because of unusable include files' }];
  }

  /** A file that cannot be examined counts as present, because it may contain authentication. */
  async #findOwnTemplate(): Promise<boolean> {
    const exists = async (): Promise<boolean> => !(await isAbsent(this.#target.src, this.#hasOwnTemplate));
    if (await exists()) return true;
    return this.#hasOwnTemplate && sleep(REMOVAL_WAIT_MS).then(exists);
  }

  #chooseCountsFile(proxy: ProxyOptions, template: CompiledTemplate): void {
    const { log, noop, onOutput, catalog } = this.#settings;
    // Without a catalog, the configuration is only being checked.
    const isPreview = noop || Boolean(onOutput) || catalog === undefined;
    const isSupported = !this.#hasOwnTemplate || template.outline().fields.has('CountsFile');
    const { countsFile: configured } = this.#target;
    // A template without the field may have the directives for a hand-written one.
    const chosen = isSupported ? chooseCountsFile(proxy, configured, isPreview) : { path: configured ?? '' };
    if (chosen.problem !== undefined && chosen.problem !== this.#countsFile.problem) {
      const message = 'cannot count the requests, so failing instances go unnoticed; fix this, or set counts_file';
      log.warn({ reason: chosen.problem }, message);
    }
    this.#countsFile = chosen;
  }

  #noteVersion(text: string): void {
    const copy = recognizeCopy(text);
    const version = copy !== undefined && isOutdated(copy) ? copy.version : undefined;
    if (version !== undefined && version !== this.#outdatedVersion) {
      const remedy = copy?.isEdited
        ? `run roster init renderer --proxy, copy your edits to ${resolveIncludeDir(this.#target.src)}, and then delete the template`
        : 'run roster init renderer --proxy to use the built-in template';
      const message = `the template is an outdated copy, which lacks later fixes; ${remedy}`;
      this.#settings.log.warn({ template: this.#target.src, copiedFrom: version }, message);
    }
    this.#outdatedVersion = version;
  }

  async #inspectHost(proxy: ProxyOptions): Promise<TemplateOptions> {
    const stats = await stat(findProgram(proxy.name) ?? '').catch(() => undefined);
    const stamp = `${stats?.ino}:${stats?.mtimeMs}`;
    const isKnown = stamp === this.#host?.stamp && (stats === undefined || this.#host.options.build.details !== '');
    if (!isKnown) this.#host = { stamp, options: await inspectHost(proxy) };
    return this.#host!.options;
  }

  #createChecker({ texts }: Includes): CombinationChecker | undefined {
    const { noop, syncOnly, catalog } = this.#settings;
    if (noop || syncOnly) return undefined;
    return new CombinationChecker({
      check: (combinations) => checkCombinations(combinations, texts, this.#host!.options, this.#target.dest),
      onChange: () => catalog?.routes.notifyChange(),
    });
  }

  #exportCertificates({ standalone }: ProxyOptions): string {
    const { catalog, noop } = this.#settings;
    const { summary, copies } = catalog?.routes.https?.store ?? {};
    if (standalone !== undefined || copies === undefined) return summary?.directory ?? '';
    const folder = resolveCertificateFolder(this.#target.dest);
    if (!noop && summary?.digest !== this.#exportedDigest) writeCertificateFolder(folder, copies);
    this.#exportedDigest = summary?.digest;
    return summary === undefined ? '' : folder;
  }

  #bind(base: CompiledTemplate, includes: Includes, settings: ProxyOptions): CompiledTemplate {
    const { dest } = this.#target;
    const { noop, syncOnly, onOutput } = this.#settings;
    const save = noop ? resolveLookupFile : writeLookupFile;
    const saveTable = onOutput ? undefined : (text: string, extension: string) => save(dest, text, extension);
    const appliesOptions = !this.#hasOwnTemplate || OPTION_FIELDS.every((name) => base.outline().fields.has(name));
    const judge = appliesOptions
      ? withoutFaults(PROXIES[settings.name], includes, this.#checker?.judge ?? acceptAll)
      : undefined;
    const { countsFile } = this;
    const sources = { settings, includes, judge, standalone: settings.standalone, saveTable, countsFile };
    const https = this.#settings.catalog?.routes.https;
    https?.setProxy({
      httpsPort: settings.httpsPort,
      managesCertificates: settings.name === 'caddy',
      answersChallenges: !this.#hasOwnTemplate || base.outline().fields.has('Challenge'),
      // The sample says nothing about what a template of the user's accepts.
      checkCertificates:
        noop || syncOnly || this.#hasOwnTemplate
          ? undefined
          : (pems) => checkCertificates(pems, includes.texts, this.#host!.options, dest),
    });
    const exportCertificates = (): string => this.#exportCertificates(settings);
    const template: CompiledTemplate = {
      ...base,
      render: (keys, inputs) => {
        const { routes } = inputs;
        this.#hosts = routes?.sites().map(({ host }) => host) ?? [];
        const isReserved = matchReservedHosts(https?.challenge?.domains ?? [], dest);
        const challenge = https?.challenge && describeChallenge(https.challenge);
        const { data, refusals } = routes
          ? buildTemplateData({ ...sources, routes, challenge, exportCertificates, isReserved })
          : {};
        // An earlier version is rendered too, as the fallback.
        if (template === this.#loaded?.template) this.#refusals = judge && refusals;
        return base.render(keys, { ...inputs, proxy: data });
      },
    };
    return template;
  }
}

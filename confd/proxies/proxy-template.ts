/** Keeps the current version of a proxy's template, and what its last render has found. */
import { join } from 'node:path';
import { ProblemLog } from '../../lib/log/problem-log.ts';
import { REPORTED_ITEMS_MAX, type RoutingReport } from '../../model/routing-report.ts';
import { type Refusals, toRefusedRoutes } from '../routes/refusals.ts';
import type { TemplateCache } from '../templates/template-cache.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import type { ProxyOptions } from './common/settings.ts';
import { findBlocker } from './common/sites.ts';
import { CompanionFiles } from './companion-files.ts';
import { HistoryFile } from './includes/history-file.ts';
import { type Includes, NO_INCLUDES } from './includes/include-files.ts';
import { type IncludeChecks, IncludeStore } from './includes/include-store.ts';
import { DEFAULT_PAGE, type MaintenancePage, readMaintenancePage } from './includes/maintenance-page.ts';
import { InstalledProxy } from './installed-proxy.ts';
import { CombinationChecker } from './options/combination-checker.ts';
import { listUsedCombinations } from './options/used-combinations.ts';
import { PROXIES } from './proxies.ts';
import {
  isOwnCheck,
  type ProxyTarget,
  type ProxyTemplateSettings,
  resolveIncludeDir,
  runsChecks,
  usesDefaultDir,
} from './proxy-target.ts';
import {
  checkCertificates,
  checkCombinations,
  checkIncludes,
  checkUses,
  findIgnoredDirectives,
} from './sample-check.ts';
import { describeIgnoredIncludes, describeStaleSettings, listBlocked, summarizeProblems } from './template-problems.ts';
import { BUILT_IN, detectFeatures, findTemplateSource } from './template-source.ts';
import { type RenderedRoutes, renderVersion, type TemplateVersion } from './template-version.ts';

type BoundVersion = TemplateVersion & { readonly template: CompiledTemplate };

export class ProxyTemplate {
  readonly #target: ProxyTarget;
  readonly #cache: TemplateCache;
  readonly #settings: ProxyTemplateSettings;
  readonly #installed = new InstalledProxy();
  readonly #files: CompanionFiles;
  readonly #historyFile: HistoryFile | undefined;
  readonly #store: IncludeStore;
  readonly #problemLog: ProblemLog<{ problem: string }>;
  readonly #stateLog: ProblemLog<{ problem: string }>;
  #source = BUILT_IN;
  #page: MaintenancePage = { html: DEFAULT_PAGE };
  #current: BoundVersion | undefined;
  #rendered: RenderedRoutes | undefined;

  constructor(target: ProxyTarget, cache: TemplateCache, settings: ProxyTemplateSettings) {
    const { log, stateDir } = settings;
    const isChecked = runsChecks(settings);
    this.#target = target;
    this.#cache = cache;
    this.#settings = settings;
    this.#files = new CompanionFiles(target, settings);
    this.#problemLog = new ProblemLog(log, 'include file problem');
    this.#stateLog = new ProblemLog(log, 'cannot save the state of the load balancer');
    const saveStatus = target.proxy?.standalone?.saveStatus;
    if (saveStatus !== undefined) saveStatus.onChange = this.#reportState;
    this.#historyFile =
      isChecked && stateDir !== undefined
        ? new HistoryFile(join(stateDir, 'includes.json'), this.#reportState)
        : undefined;
    this.#store = new IncludeStore(resolveIncludeDir(target.src), {
      checks: isChecked ? this.#createIncludeChecks() : undefined,
      file: this.#historyFile,
      isOptional: usesDefaultDir(target),
      log,
    });
  }

  /** One sentence for each include file or setting that cannot be used. */
  get includeProblems(): string[] {
    const stale = this.#source.hasStaleSettings ? describeStaleSettings(this.#target) : [];
    return [stale, this.#store.problems, this.#page.problem ?? []].flat();
  }

  /** Explains why the include files have no effect, if there are any. */
  get ignoredIncludes(): string | undefined {
    const isApplied = this.#current?.features.appliesIncludes ?? this.#target.proxy !== undefined;
    return isApplied ? undefined : describeIgnoredIncludes(this.#target);
  }

  /** Summarizes the problems that do not fail the target. */
  get trouble(): string | undefined {
    return summarizeProblems([...this.#listProblems(), ...this.#listStateProblems()]);
  }

  /** Those of the last render. Undefined unless the template applies options. */
  get refusals(): Refusals | undefined {
    return this.#rendered?.refusals;
  }

  /** Where the proxy logs requests for counting. Empty if it does not. */
  get countsFile(): string {
    return this.#current?.countsFile ?? '';
  }

  /** Whether the proxy splits the requests during a canary analysis. */
  get canSplit(): boolean {
    if (!this.#current?.features.readsCanaries) return false;
    const { options } = this.#installed;
    return PROXIES[options.name].canSplit?.(options) ?? false;
  }

  /** Whether the last render has to be repeated after {@link checkOptions}. */
  get lacksChecks(): boolean {
    return this.#current?.checker?.isIncomplete ?? false;
  }

  async checkOptions(): Promise<void> {
    await this.#current?.checker?.settle();
  }

  /**
   * Returns the same object until the template or an include changes. Rejects if either is unusable or unknown.
   * `isFailing` is set if the last update of the file failed.
   */
  async load(isFailing = false): Promise<CompiledTemplate> {
    const { src, engine, proxy } = this.#target;
    this.#source = await findTemplateSource(this.#target, this.#source, this.#settings.log);
    if (proxy === undefined) {
      this.#logProblems();
      return this.#cache.load(src, engine);
    }
    const options = await this.#installed.inspect(proxy);
    const includes = await this.#store.refresh(isFailing);
    this.#page = await readMaintenancePage(resolveIncludeDir(src));
    const builtIn = this.#source.isBuiltIn ? PROXIES[proxy.name].formatTemplate(options) : undefined;
    const current = this.#select(await this.#cache.load(src, engine, builtIn), includes, proxy);
    current.checker?.recheck(isFailing);
    this.#logProblems();
    return current.template;
  }

  /** Makes the user's template of an earlier run the current version, until {@link load} finds another. */
  async restore(base: CompiledTemplate): Promise<CompiledTemplate> {
    const { proxy } = this.#target;
    if (proxy === undefined) return base;
    await this.#installed.inspect(proxy);
    const includes = await this.#store.refresh(false);
    this.#source = { ...BUILT_IN, isBuiltIn: false };
    return this.#select(base, includes, proxy).template;
  }

  #select(base: CompiledTemplate, includes: Includes, proxy: ProxyOptions): BoundVersion {
    const features = detectFeatures(this.#source, base);
    const countsFile = this.#files.chooseCountsFile(proxy, features.countsRequests);
    const maintenancePage = this.#page.html;
    if (
      base !== this.#current?.base ||
      includes !== this.#current.includes ||
      countsFile !== this.countsFile ||
      maintenancePage !== this.#current.maintenancePage
    ) {
      // The earlier version, which is the fallback, needs the verdicts too.
      const checker = includes === this.#current?.includes ? this.#current.checker : this.#createChecker(includes);
      const version = { base, features, includes, countsFile, maintenancePage, checker };
      this.#current = { ...version, template: this.#bind(version, proxy) };
      this.#announce(version, proxy);
    }
    return this.#current;
  }

  /** Called after a render that had all its inputs. */
  noteCompleteRender(): void {
    if (this.#current === undefined || this.#rendered === undefined) return;
    const { includes } = this.#current;
    const { sites, refusals } = this.#rendered;
    void this.#store.noteRoutes(
      sites,
      (host, route) => refusals?.has(route.name) || findBlocker(includes, host, route) !== undefined,
    );
  }

  /** Adds what is wrong with the template, the include files and the saved state. */
  extendReport(report: RoutingReport): RoutingReport {
    const version = this.#source.outdatedVersion;
    const includeProblems = this.#listProblems().slice(0, REPORTED_ITEMS_MAX);
    const stateProblems = this.#listStateProblems();
    const includes = this.#current?.features.appliesIncludes ? this.#current.includes : NO_INCLUDES;
    const { hosts, routes } = listBlocked(this.#target, this.#rendered?.sites ?? [], includes);
    return {
      ...report,
      ...(hosts.length > 0 && { unserved: [...hosts, ...(report.unserved ?? [])] }),
      ...(routes.size > 0 && { refused: toRefusedRoutes(new Map([...(this.refusals ?? []), ...routes])) }),
      ...(stateProblems.length > 0 && { stateProblems }),
      ...(includeProblems.length > 0 && { includeProblems }),
      ...(version !== undefined && { outdatedTemplate: { path: this.#target.src, version } }),
    };
  }

  #listProblems(): string[] {
    return [this.ignoredIncludes ?? [], this.includeProblems].flat();
  }

  #listStateProblems(): string[] {
    return [this.#target.proxy?.standalone?.saveStatus?.problem, this.#historyFile?.problem].filter(
      (problem) => problem !== undefined,
    );
  }

  readonly #reportState = (): void => {
    this.#stateLog.update(this.#listStateProblems().map((problem) => ({ problem })));
    this.#settings.catalog?.routes.notifyChange();
  };

  #logProblems(): void {
    this.#problemLog.update(this.#listProblems().map((problem) => ({ problem })));
  }

  #createIncludeChecks(): IncludeChecks {
    const { src, dest } = this.#target;
    return {
      check: (texts) => checkIncludes(texts, this.#installed.options, dest),
      checkUses: (texts, history) => checkUses(texts, history, this.#installed.options, dest),
      listIgnored: async (texts) =>
        (await findIgnoredDirectives(texts, this.#installed.options, dest)).map(
          (warning) => `${resolveIncludeDir(src)}/${warning}; the rest of the file is in use`,
        ),
    };
  }

  #createChecker({ texts }: Includes): CombinationChecker | undefined {
    if (!runsChecks(this.#settings)) return undefined;
    return new CombinationChecker({
      check: (combinations) => checkCombinations(combinations, texts, this.#installed.options, this.#target.dest),
      served: listUsedCombinations(texts, this.#store.history),
      onChange: () => this.#settings.catalog?.routes.notifyChange(),
    });
  }

  #bind(version: TemplateVersion, proxy: ProxyOptions): CompiledTemplate {
    const context = {
      proxy,
      dest: this.#target.dest,
      settings: this.#settings,
      files: this.#files,
      canSplit: () => version.features.readsCanaries && this.canSplit,
      findTcpObstacle: () => PROXIES[proxy.name].findTcpObstacle?.(this.#installed.options),
    };
    const { isBuiltIn } = this.#source;
    const template: CompiledTemplate = {
      ...version.base,
      staysValid: (before, after, checker) =>
        isBuiltIn &&
        isOwnCheck(proxy, checker) &&
        (PROXIES[proxy.name].staysValid?.(before, after, version.includes.texts) ?? false),
      render: (keys, inputs) => {
        const { output, ...rendered } = renderVersion(version, context, keys, inputs);
        // An earlier version is rendered too, as the fallback.
        if (template === this.#current?.template) this.#rendered = rendered;
        this.#files.makeRoom(output);
        return output;
      },
    };
    return template;
  }

  /** Tells the certificate code what the proxy does with this version. */
  #announce({ features, includes }: TemplateVersion, { name, httpsPort }: ProxyOptions): void {
    this.#settings.catalog?.routes.https?.setProxy({
      httpsPort,
      managesCertificates: name === 'caddy',
      answersChallenges: features.answersChallenges,
      // The sample says nothing about what a template of the user's accepts.
      checkCertificates:
        runsChecks(this.#settings) && this.#source.isBuiltIn
          ? (pems) => checkCertificates(pems, includes.texts, this.#installed.options, this.#target.dest)
          : undefined,
    });
  }
}

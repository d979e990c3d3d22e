/** Checks include files, snippets, options and certificates with the proxy, in a small configuration that uses each of them. */
import { rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { type CommandResult, describeCommandFailure, runCommand } from '../../lib/process/command.ts';
import { groupBy } from '../../model/grouping.ts';
import { NO_OPTIONS } from '../../model/routes/options.ts';
import { formatRouteKey, isWildcard } from '../../model/routes/route.ts';
import { formatUpstreamName } from '../../model/routes/upstream.ts';
import type { RoutedSite, SiteRoute } from '../templates/sources/routes.ts';
import { renderBuiltIn } from './built-in.ts';
import type { TemplateOptions } from './common/setup.ts';
import { listIgnoredDirectives } from './haproxy/ignored-directives.ts';
import { type IncludeTexts, isSnippetKey, resolveInclude } from './includes/include-files.ts';
import type { IncludeHistory } from './includes/include-history.ts';
import { acceptAll, type Combination, withoutFaults } from './options/apply-options.ts';
import { listUsedCombinations } from './options/used-combinations.ts';
import { PROXIES } from './proxies.ts';
import { createScratchDir } from './scratch-space.ts';

const CHECK_TIMEOUT_MS = 60_000;
const COMPLAINT_CHARS_MAX = 500;

/** Names every nested handler before the cause. */
const CADDY_MODULE_CHAIN = /^loading .*position \d+: loading module '[^']*': provision [\w.]+: /;
/** Names every enclosing `route` block, with its position before the cause in older versions, and after it in newer ones. */
const CADDY_BLOCK_CHAIN =
  /parsing caddyfile tokens for 'route': (?:\S+ - Error during parsing: (?=parsing caddyfile))?|(?<=, at \S+:\d+)(?:, at \S+:\d+)+$/g;
const GENERATED_PART = 'the generated configuration';
const SAMPLE_HOST = 'sample.invalid';

const createCheckDir = (): Promise<string> => createScratchDir('roster-check-', 'disk');

/** The site has a root route, and another one for each item of `options`. */
function createSite(host: string, options: readonly SiteRoute['options'][]): RoutedSite {
  const server = { name: 'sample', instanceId: 'sample', endpoint: '127.0.0.1:9', ip: '127.0.0.1', port: 9, weight: 1 };
  const routes = [...options, false as const].map((each, at): SiteRoute => {
    const route = { host, path: at < options.length ? `/sample${at}` : '', strip: false };
    return {
      path: route.path || '/',
      pattern: route.path,
      strip: false,
      service: 'sample',
      upstream: formatUpstreamName(route),
      inherited: false,
      servers: [server],
      weightedEndpoints: server.endpoint,
      name: formatRouteKey(route),
      options: each,
      redirect: '',
      maintenance: false,
      canary: false,
    };
  });
  const [pattern, exact] = [host.replace('*', '[^.]+') || '.*', host !== '' && !isWildcard(host)];
  return { host, pattern, exact, certificate: '', digest: '0', routesDigest: '0', routes };
}

const renderSites =
  (sites: readonly RoutedSite[], texts: IncludeTexts, options: TemplateOptions) =>
  (runDir: string): string =>
    renderBuiltIn(options, sites, { texts, blocked: new Set() }, options.standalone && { runDir });

/** Each file is used twice, so that a directive that cannot be repeated fails here too. The last site matches every host. */
function createIncludeSites(texts: IncludeTexts): RoutedSite[] {
  const snippets = [...texts.keys()].filter(isSnippetKey).map((key) => ({ ...NO_OPTIONS, snippets: [basename(key)] }));
  return [
    ...['a', 'b'].map((label) => createSite(`${label}.${SAMPLE_HOST}`, [false, ...snippets])),
    createSite('', [false]),
  ];
}

/** Resolves with the proxy's complaint, if it has one. Rejects if the proxy reaches no verdict. */
export async function checkIncludes(
  texts: IncludeTexts,
  options: TemplateOptions,
  dest: string,
): Promise<string | undefined> {
  const render = renderSites(createIncludeSites(texts), texts, options);
  return PROXIES[options.name].findIncludeFault?.(texts, options.build) ?? checkSample(render, options, dest, texts);
}

/** Resolves with the directives in `texts` that the proxy says it ignores, each as `FILE:LINE: REASON`. */
export async function findIgnoredDirectives(
  texts: IncludeTexts,
  options: TemplateOptions,
  dest: string,
): Promise<string[]> {
  if (options.name !== 'haproxy' || texts.size === 0) return [];
  const { result, sample, text } = await runSample(
    renderSites(createIncludeSites(texts), texts, options),
    options,
    dest,
  );
  const located = listIgnoredDirectives(result.output).map((warning) => locate(warning, sample, text, texts));
  return [...new Set(located)].filter((warning) => !warning.startsWith(GENERATED_PART));
}

/** Like {@link checkIncludes}, for the served routes in `history`. `texts` have passed that check. */
export async function checkUses(
  texts: IncludeTexts,
  history: IncludeHistory,
  options: TemplateOptions,
  dest: string,
): Promise<string | undefined> {
  const combinations = listUsedCombinations(texts, history);
  if (combinations.length === 0) return undefined;
  const [fault] = withoutFaults(PROXIES[options.name], { texts }, acceptAll)(combinations).values();
  return fault ?? checkCombinations(combinations, texts, options, dest);
}

/** Like {@link checkIncludes}, for routes with these combinations. `texts` have passed that check. */
export async function checkCombinations(
  combinations: readonly Combination[],
  texts: IncludeTexts,
  options: TemplateOptions,
  dest: string,
): Promise<string | undefined> {
  const byHost = groupBy(combinations, ({ host = SAMPLE_HOST }) => host);
  const sites = [...byHost].map(([host, own]) =>
    createSite(
      host,
      own.map((each) => each.options),
    ),
  );
  const complaint = await checkSample(renderSites(sites, texts, options), options, dest, texts);
  return complaint && `${PROXIES[options.name].label} rejects its options: ${complaint}`;
}

/** Like {@link checkIncludes}, for certificates with their keys. `texts` may change what the proxy accepts. */
export async function checkCertificates(
  pems: readonly string[],
  texts: IncludeTexts,
  options: TemplateOptions,
  dest: string,
): Promise<string | undefined> {
  const directory = await createCheckDir();
  try {
    const sites = pems.map((_, at) => ({
      ...createSite(`${at}.${SAMPLE_HOST}`, []),
      certificate: join(directory, `${at}.pem`),
    }));
    for (const [at, { certificate }] of sites.entries()) await writeFile(certificate, pems[at]!, { mode: 0o600 });
    const set = pems.length === 0 ? undefined : { directory, digest: '0' };
    const render = (runDir: string): string =>
      renderBuiltIn(options, sites, { texts, blocked: new Set() }, options.standalone && { runDir }, set);
    return (await checkSample(render, options, dest, texts))?.replaceAll(
      new RegExp(`${directory}[^\\s'"]*`, 'g'),
      'FILE',
    );
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Like {@link checkIncludes}, for the configuration that `render` returns for a private directory. */
export async function checkSample(
  render: (directory: string) => string,
  options: TemplateOptions,
  dest: string,
  texts: IncludeTexts = new Map(),
): Promise<string | undefined> {
  const { result, sample, text } = await runSample(render, options, dest);
  return result.ok ? undefined : locate(findComplaint(result.output), sample, text, texts) || result.outcome;
}

/** Rejects if the proxy reaches no verdict. */
async function runSample(
  render: (directory: string) => string,
  options: TemplateOptions,
  dest: string,
): Promise<{ result: CommandResult; sample: string; text: string }> {
  const directory = await createCheckDir();
  const sample = join(directory, 'sample.conf');
  const created = [directory];
  try {
    const text = render(directory);
    const { command, files } = PROXIES[options.name].describeCheck(sample, dest, options);
    created.push(...Object.keys(files ?? {}));
    for (const [path, content] of Object.entries({ ...files, [sample]: text }))
      await writeFile(path, content, { mode: 0o600 });
    const result = await runCommand(command, CHECK_TIMEOUT_MS);
    if (!result.ok && !result.outcome.startsWith('exit status'))
      throw new Error(describeCommandFailure(options.name, result));
    return { result, sample, text };
  } finally {
    for (const path of created) await rm(path, { recursive: true, force: true });
  }
}

/** Returns the first error, without the time and PID that would make each check's message a new one. */
function findComplaint(output: string): string {
  const lines = output.trim().split('\n');
  const line = lines.find((each) => /\[(?:emerg|ALERT)\]|^Error: /.test(each)) ?? lines.at(-1)!;
  return line
    .replace(/^.*\[emerg\] (?:\d+#\d+: )?|^\[ALERT\].*?\) : (?:config : )?|^Error: /, '')
    .replace(CADDY_MODULE_CHAIN, '')
    .replace(CADDY_BLOCK_CHAIN, '')
    .slice(0, COMPLAINT_CHARS_MAX);
}

/** Replaces positions in the sample with positions in the include files. */
function locate(complaint: string, sample: string, text: string, texts: IncludeTexts): string {
  const lines = text.split('\n');
  const describe = (line: number): string => {
    for (const [name, include] of texts) {
      const own = include.split('\n');
      const at = own.findIndex(
        (_, index) => lines.slice(line - 1 - index, line - 1 - index + own.length).join('\n') === include,
      );
      if (at !== -1) return `${resolveInclude('', name)}:${at + 1}`;
    }
    return GENERATED_PART;
  };
  const [start, ...rest] = complaint.split(sample);
  const replace = (part: string): string => part.replace(/^(?::(\d+))?/, (_, line = 0) => describe(Number(line)));
  return [start, ...rest.map(replace)].join('');
}

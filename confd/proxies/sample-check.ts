/** Checks include files with the proxy, in a small configuration that has a route for each of their hosts. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RoutedSite } from '../../lib/go-template/routes.ts';
import { describeCommandFailure, runCommand } from '../../lib/process/command.ts';
import { renderBuiltIn } from './built-in.ts';
import type { TemplateOptions } from './common/setup.ts';
import { type IncludeTexts, resolveInclude } from './includes/include-files.ts';
import { PROXIES } from './proxies.ts';

const CHECK_TIMEOUT_MS = 60_000;
const COMPLAINT_CHARS_MAX = 500;

/** Two sites, so that a directive that cannot be repeated fails here too. The second matches every host. */
const SAMPLE_SITES = ['sample.invalid', ''].map((host): RoutedSite => {
  const server = { name: 'sample', endpoint: '127.0.0.1:9', ip: '127.0.0.1', port: 9, weight: 1 };
  const routes = ['/sample', ''].map((path) => ({
    path: path || '/',
    pattern: path,
    strip: false,
    service: 'sample',
    upstream: `sample${host}${path.replace('/', '_')}`,
    inherited: false,
    servers: [server],
    weightedEndpoints: server.endpoint,
    name: 'sample',
  }));
  return { host, pattern: host || '.*', exact: host !== '', certificate: '', digest: '0', routesDigest: '0', routes };
});

/** Resolves with the proxy's complaint, if it has one. Rejects if the proxy reaches no verdict. */
export async function checkIncludes(
  texts: IncludeTexts,
  options: TemplateOptions,
  dest: string,
): Promise<string | undefined> {
  const render = (runDir: string): string =>
    renderBuiltIn(options, SAMPLE_SITES, { texts, blocked: new Set() }, options.standalone && { runDir });
  return PROXIES[options.name].findIncludeFault?.(texts) ?? checkSample(render, options, dest, texts);
}

/** Like {@link checkIncludes}, for the configuration that `render` returns for a private directory. */
export async function checkSample(
  render: (directory: string) => string,
  options: TemplateOptions,
  dest: string,
  texts: IncludeTexts = new Map(),
): Promise<string | undefined> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-check-'));
  const sample = join(directory, 'sample.conf');
  const created = [directory];
  try {
    const text = render(directory);
    const { command, files } = PROXIES[options.name].describeCheck(sample, dest, options);
    created.push(...Object.keys(files ?? {}));
    for (const [path, content] of Object.entries({ ...files, [sample]: text }))
      await writeFile(path, content, { mode: 0o600 });
    const result = await runCommand(command, CHECK_TIMEOUT_MS);
    if (result.ok) return undefined;
    if (!result.outcome.startsWith('exit status')) throw new Error(describeCommandFailure(options.name, result));
    return locate(findComplaint(result.output), sample, text, texts) || result.outcome;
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
    return 'the generated configuration';
  };
  const [start, ...rest] = complaint.split(sample);
  const replace = (part: string): string => part.replace(/^(?::(\d+))?/, (_, line = 0) => describe(Number(line)));
  return [start, ...rest.map(replace)].join('');
}

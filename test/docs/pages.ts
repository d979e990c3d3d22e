/** Runs the commands on a documentation page in a single shell and compares their output with the page. */
import { spawn, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { freePort } from '../support/ports.ts';
import { rosterctlMain, rosterMain } from '../support/roster.ts';
import { TEST_TIMEOUT_MS } from '../support/timeouts.ts';

const PACKAGE_ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** Timeout for a whole page. It is shorter than the test timeout so that the error shows how far the page got. */
const TIMEOUT_MS = TEST_TIMEOUT_MS - 30_000;

/** A shell function that repeats `doctor` while it warns about slow reads, which only reflect the load of the other tests. */
const RETRY_SLOW_DOCTOR = `retry_slow_doctor() {
  local output status
  while status=0; output=$("$@") || status=$?; [[ $output = *'Warning: reads from '* ]]; do sleep 0.1; done
  printf '%s\\n' "$output"
  return $status
}`;

/** A ```sh block and its expected output, taken from the ```text block that follows it. */
export interface CommandBlock {
  readonly commands: string;
  readonly printed: string | undefined;
}

/** Blocks that {@link followPage} skips, identified by their leading text. */
export const SKIPPED_BLOCKS: readonly { page: string; startsWith: string; reason: string }[] = [
  { page: 'README.md', startsWith: 'npm test', reason: 'runs this test' },
  { page: 'CONTRIBUTING.md', startsWith: 'npm ci\nnpm test', reason: 'runs this test' },
  { page: 'README.md', startsWith: 'npm run package', reason: '.ci/run runs it' },
  { page: 'docs/install.md', startsWith: 'npm run package', reason: '.ci/run runs it' },
  {
    page: 'docs/install.md',
    startsWith: 'apt-get install ./roster',
    reason: 'test/packaging/debian.test.ts installs the package',
  },
  { page: 'docs/deploy.md', startsWith: 'npm run package', reason: '.ci/run runs it' },
  { page: 'docs/deploy.md', startsWith: 'docker build', reason: 'test/packaging/containers.test.ts runs it' },
  { page: 'docs/deploy.md', startsWith: 'docker run', reason: 'test/packaging/containers.test.ts runs it' },
  { page: 'docs/registrator.md', startsWith: 'docker run', reason: 'test/e2e/fleet/real-containers.test.ts covers it' },
  { page: 'docs/from-consul.md', startsWith: 'cat > web.tmpl', reason: 'Debian has no consul-template' },
  {
    page: 'docs/routes.md',
    startsWith: 'roster init renderer',
    reason: 'test/packaging/booted.test.ts runs init',
  },
  ...['docs/routes.md', 'docs/https.md'].map((page) => ({
    page,
    startsWith: 'roster init agent',
    reason: 'test/packaging/booted.test.ts runs init, and test/e2e/routes/containers.test.ts the labeled containers',
  })),
  ...['rosterctl deploy', 'rosterctl service canary'].map((startsWith) => ({
    page: 'docs/replace-containers.md',
    startsWith,
    reason: 'test/e2e/routes/containers.test.ts and canaries.test.ts run it',
  })),
  ...['--proxy-upstream-ca', '--https-redirect', '--trusted-proxies'].map((flag) => ({
    page: 'docs/route-options.md',
    startsWith: `roster init renderer --proxy haproxy ${flag}`,
    reason: 'test/cli/init/proxy.test.ts runs init, and test/e2e/routes/options.test.ts the proxies',
  })),
  {
    page: 'docs/route-options.md',
    startsWith: 'roster init renderer --proxy haproxy --proxy-protocol-from',
    reason: 'test/cli/init/proxy.test.ts runs init, and test/e2e/routes/proxy-protocol.test.ts the proxies',
  },
  {
    page: 'docs/tcp-routes.md',
    startsWith: 'roster init renderer',
    reason: 'test/cli/init/proxy.test.ts runs init, and test/e2e/routes/tcp-routes.test.ts the proxies',
  },
  {
    page: 'docs/https.md',
    startsWith: 'roster init renderer --endpoints',
    reason: 'test/docs/production.test.ts runs init, and test/e2e/routes/acme.test.ts the proxies',
  },
  {
    page: 'docs/https.md',
    startsWith: 'roster init renderer --acme-directory',
    reason: 'test/packaging/https-proxies.test.ts runs init with a private CA',
  },
  {
    page: 'docs/https.md',
    startsWith: 'roster init renderer --acme-dns-hook',
    reason: 'test/cli/init/https.test.ts runs init, and test/e2e/routes/acme-dns.test.ts a hook',
  },
  { page: 'docs/https.md', startsWith: '#!/bin/sh', reason: "it needs the user's name server" },
  {
    page: 'docs/import-certificates.md',
    startsWith: 'cp examples/certbot',
    reason: 'test/e2e/routes/certbot.test.ts runs Certbot',
  },
  { page: 'docs/start.md', startsWith: 'mkdir ~/shop', reason: 'test/e2e/install.test.ts runs it' },
];

/** Test-only additions to a block on a page. All commands are shell code and use the page's addresses. */
export interface Step {
  /** Commands to run before the block. */
  readonly before?: string;
  /**
   * Long-running commands in the block, keyed by their leading text. Each runs in the background, and the block
   * continues once its condition holds. `finish` stops them all, as does the end of the page.
   */
  readonly background?: Readonly<Record<string, string>>;
  /** Conditions to wait for after specific commands in the block, keyed by each command's leading text. */
  readonly until?: Readonly<Record<string, string>>;
  /** Commands to run after the block to show its effect. */
  readonly after?: string;
  /** Terminal input to type, keyed by command and then by prompt. */
  readonly answers?: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** Expected output of the block and its additions, if it differs from the output shown on the page. */
  readonly expectedOutput?: string | RegExp;
}

export interface PageTest extends PageOptions {
  /** The shell's `ETCDCTL_ENDPOINTS`. Defaults to an address where nothing is listening. */
  readonly endpoint?: string;
  /** Maps addresses and directories on the page to their replacements, which are applied in order. */
  readonly replace?: Readonly<Record<string, string>>;
  /** Steps, keyed by the leading text of their block. */
  readonly steps?: Readonly<Record<string, Step>>;
}

export function readPage(page: string): string {
  return readFileSync(join(PACKAGE_ROOT, page), 'utf8');
}

/** Returns the first code block in `language` after `heading`. */
export function findBlockAfter(page: string, heading: string, language: string): string {
  return new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'ms').exec(page.slice(page.indexOf(`## ${heading}\n`)))![1]!;
}

export const readExampleApplication = () =>
  findBlockAfter(readPage('README.md'), 'Example: a routed, load-balanced service', 'js');

/** Returns a page's command blocks, including those nested in lists. */
export function parseCommandBlocks(text: string): CommandBlock[] {
  const blocks: { commands: string; printed: string | undefined }[] = [];
  for (const [, indent, language, content] of text.matchAll(/^( *)```(sh|text)\n(.*?)^\1```$/gms)) {
    const lines = content!.replaceAll(new RegExp(`^${indent}`, 'gm'), '');
    if (language === 'sh') blocks.push({ commands: lines, printed: undefined });
    else if (blocks.length > 0) blocks.at(-1)!.printed = lines;
  }
  return blocks;
}

/**
 * Runs every block on a page in a single shell, except those in {@link SKIPPED_BLOCKS}, and compares each block's
 * output with the page. A block with no documented output must print nothing, unless its step overrides that.
 */
export async function followPage(
  page: string,
  { endpoint = '127.0.0.1:1', replace = {}, steps = {}, ...options }: PageTest,
) {
  const skipped = SKIPPED_BLOCKS.filter((block) => block.page === page);
  const blocks = parseCommandBlocks(readPage(page)).filter(
    ({ commands }) => !skipped.some(({ startsWith }) => commands.startsWith(startsWith)),
  );
  const stepKeys = blocks.map(({ commands }) => Object.keys(steps).find((begins) => commands.startsWith(begins)));
  const scripts = blocks.map(({ commands }, i) => applyStep(commands, steps[stepKeys[i]!] ?? {}));
  const placeholders = Object.keys(replace);
  const unused = [
    ...Object.keys(steps).filter((begins) => !stepKeys.includes(begins)),
    ...placeholders.filter((placeholder) => !scripts.some((script) => script.includes(placeholder))),
  ];
  expect(unused, `steps and addresses that ${page} does not have`).toEqual([]);
  const adapted = scripts.map((script) => ({
    commands: replacePlaceholders(script, replace),
    printed: undefined,
  }));
  // Never connect to a real store that happens to be running on this machine.
  for (const { commands } of adapted) expect(commands).not.toMatch(/:23(?:79|80)\b/);
  const printed = await runPage(adapted, endpoint, options);
  for (const [i, { commands, printed: documented = '' }] of blocks.entries()) {
    const { expectedOutput = documented } = steps[stepKeys[i]!] ?? {};
    if (typeof expectedOutput === 'string') expect(printed[i], commands).toBe(expectedOutput);
    else expect(printed[i], commands).toMatch(expectedOutput);
  }
}

/** Never splits a number, because an earlier replacement may have inserted a port such as 23790. */
export function replacePlaceholders(script: string, replacements: Readonly<Record<string, string>>): string {
  let text = script;
  for (const [placeholder, replacement] of Object.entries(replacements)) {
    text = text.replaceAll(placeholder, (match: string, offset: number, whole: string) => {
      const isInsideNumber =
        /^\d\d/.test(whole.slice(offset + match.length - 1)) || /\d\d$/.test(whole.slice(0, offset + 1));
      return isInsideNumber ? match : replacement;
    });
  }
  return text;
}

function applyStep(commands: string, step: Step): string {
  let block = commands;
  const changeCommand = (prefix: string, change: (command: string) => string): void => {
    const offset = `\n${block}`.indexOf(`\n${prefix}`);
    if (offset < 0) throw new Error(`no command begins with ${prefix} in\n${commands}`);
    // Include backslash continuation lines.
    const [command] = /^(?:.*\\\n)*.*/.exec(block.slice(offset))!;
    block = block.slice(0, offset) + change(command) + block.slice(offset + command.length);
  };
  for (const [begins, condition] of Object.entries(step.background ?? {})) {
    changeCommand(
      begins,
      (command) => `${command.replace(/\s+# .*$/, '')} &\n${formatWaitLoop(condition, 'kill -0 $!')}`,
    );
  }
  for (const [begins, condition] of Object.entries(step.until ?? {})) {
    changeCommand(begins, (command) => `${command}\n${formatWaitLoop(condition)}`);
  }
  for (const [begins, answers] of Object.entries(step.answers ?? {})) {
    const typed = Object.entries(answers).map(
      ([question, answer]) => `${formatWaitLoop(`grep --fixed-strings '${question}' $out`)}; echo '${answer}'`,
    );
    changeCommand(
      begins,
      (command) => `{ ${typed.join('; ')}; } | script --quiet --return --command "${command}" /dev/null`,
    );
  }
  block = block.replaceAll(/^rosterctl (?:--\S+ \S+ )*doctor\b/gm, 'retry_slow_doctor $&');
  return `${step.before ?? ''}\n${block}\n${step.after ?? ''}`;
}

/** Returns a shell loop that waits until `condition` holds, and fails if `guard` fails. */
export function formatWaitLoop(condition: string, guard = ':'): string {
  return `until { ${condition}; } > /dev/null 2>&1; do ${guard}; sleep 0.1; done`;
}

/**
 * Returns environment variables that bind a member to free ports on 127.0.0.1, for pages that use the default ports.
 */
export async function allocateMemberPorts(): Promise<{ endpoint: string; env: Record<string, string> }> {
  const endpoint = `127.0.0.1:${await freePort()}`;
  const peerUrl = `http://127.0.0.1:${await freePort()}`;
  const env = {
    ETCD_LISTEN_CLIENT_URLS: `http://${endpoint}`,
    ETCD_ADVERTISE_CLIENT_URLS: `http://${endpoint}`,
    ETCD_LISTEN_PEER_URLS: peerUrl,
    ETCD_INITIAL_ADVERTISE_PEER_URLS: peerUrl,
  };
  return { endpoint, env };
}

export interface PageOptions {
  /** Environment variables that override those of this process. */
  env?: Readonly<Record<string, string>>;
  timeoutMs?: number;
  /** Starts the page with nothing installed. */
  skipInstall?: boolean;
  /** A command that wraps the shell, such as `unshare --mount`. */
  wrapper?: readonly string[];
}

/** Runs the blocks and returns the output of each. Throws if the shell fails. */
export async function runPage(
  blocks: readonly CommandBlock[],
  endpoint: string,
  options: PageOptions = {},
): Promise<string[]> {
  const dir = await mkdtemp(join(tmpdir(), 'roster-page-'));
  try {
    if (options.skipInstall) await mkdir(join(dir, 'work'));
    else await installPackage(dir);
    const script = [
      'set -e',
      'finish() { for job in $(jobs -p); do kill $job 2> /dev/null || true; done; wait; }',
      'trap finish EXIT',
      RETRY_SLOW_DOCTOR,
      ...blocks.map(({ commands }, i) => `out=${dir}/out.${i}\n{\n${commands}\n} > $out`),
    ].join('\n');
    const env: NodeJS.ProcessEnv = { ...process.env, ETCDCTL_ENDPOINTS: endpoint, ...options.env };
    env.PATH = `${join(dir, 'bin')}:${env.PATH}`;
    const command = [...(options.wrapper ?? []), 'bash', '-c', script];
    const failure = await runShell(command, join(dir, 'work'), env, options.timeoutMs ?? TIMEOUT_MS);
    const printed: string[] = [];
    for (const i of blocks.keys()) printed.push(await readFile(join(dir, `out.${i}`), 'utf8').catch(() => 'not run'));
    if (failure !== undefined) throw new Error(`${failure}\nprinted so far:\n${printed.join('---\n')}`);
    return printed;
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}

/** Puts `roster` and `rosterctl` on the PATH, and links the package into node_modules. */
async function installPackage(dir: string): Promise<void> {
  await mkdir(join(dir, 'bin'));
  await mkdir(join(dir, 'work', 'node_modules'), { recursive: true });
  await symlink(PACKAGE_ROOT, join(dir, 'work', 'node_modules', 'rosterd'));
  for (const [name, args] of [
    ['roster', [rosterMain]],
    ['rosterctl', [rosterctlMain]],
  ] as const) {
    const file = join(dir, 'bin', name);
    await writeFile(file, `#!/bin/sh\nexec '${process.execPath}' '${args.join("' '")}' "$@"\n`);
    await chmod(file, 0o755);
  }
  await symlink(process.execPath, join(dir, 'bin', 'node'));
}

/** Resolves with an error message, or undefined on success. Kills any processes that the script leaves behind. */
function runShell(
  [program, ...args]: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
  timeoutMs: number,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const child = spawn(program!, args, { cwd, env, detached: true, stdio: ['ignore', 'ignore', 'pipe'] });
    let stderr = '';
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      stderr += chunk;
    });
    const killGroup = (): void => {
      try {
        process.kill(-child.pid!, 'SIGKILL');
      } catch {
        // The process group has already exited.
      }
    };
    const timer = setTimeout(() => {
      const ps = ['-o', 'pid,stat,etime,time,wchan,args', '--cols', '200', '--sid', `${child.pid}`];
      stderr += `\ntimed out after ${timeoutMs} ms with these processes:\n${spawnSync('ps', ps).stdout ?? ''}`;
      killGroup();
    }, timeoutMs);
    child.once('exit', (code, signal) => {
      clearTimeout(timer);
      killGroup();
      resolve(code === 0 ? undefined : `the page's shell ended with ${code ?? signal}: ${stderr}`);
    });
  });
}

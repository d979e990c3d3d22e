/** Runs the commands of a page of the documentation in one shell, and compares what they print with the page. */
import { spawn, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { freePort } from '../support/ports.ts';
import { MEMBER_NODE_FLAGS, rosterctlMain, rosterMain } from '../support/roster.ts';

const PACKAGE = fileURLToPath(new URL('../..', import.meta.url));
/** For a whole page. It is below the timeout of a test, so that the error shows how far the page got. */
const TIMEOUT_MS = 110_000;

/** A ```sh block, and the ```text block after it with the expected output. */
export interface Commands {
  readonly commands: string;
  readonly printed: string | undefined;
}

/** Blocks that {@link followPage} leaves out, by their beginnings. */
export const LEFT_OUT: readonly { page: string; begins: string; reason: string }[] = [
  { page: 'README.md', begins: 'npm test', reason: 'runs this test' },
  { page: 'CONTRIBUTING.md', begins: 'npm ci\nnpm test', reason: 'runs this test' },
  { page: 'README.md', begins: 'npm run package', reason: '.ci/run runs it' },
  { page: 'docs/install.md', begins: 'npm run package', reason: '.ci/run runs it' },
  {
    page: 'docs/install.md',
    begins: 'apt-get install ./roster',
    reason: 'test/packaging/debian.test.ts installs the package',
  },
  { page: 'docs/deploy.md', begins: 'npm run package', reason: '.ci/run runs it' },
  { page: 'docs/deploy.md', begins: 'docker build', reason: 'test/packaging/containers.test.ts runs it' },
  { page: 'docs/from-consul.md', begins: 'cat > web.tmpl', reason: 'Debian has no consul-template' },
  { page: 'docs/start.md', begins: 'mkdir ~/shop', reason: 'test/e2e/install.test.ts runs it' },
];

/** What a test adds to a block of a page. All texts are in the shell's language, with the addresses of the page. */
export interface Step {
  /** Commands before the block. */
  readonly before?: string;
  /**
   * Commands of the block that do not end by themselves, by their beginnings. Each runs in the background, and the block
   * goes on when the condition holds. `finish` stops all of them, as does the end of the page.
   */
  readonly forever?: Readonly<Record<string, string>>;
  /** Commands of the block after which it waits for a condition. */
  readonly until?: Readonly<Record<string, string>>;
  /** Commands after the block, which show its effect. */
  readonly after?: string;
  /** What to type on the terminal, by the commands that ask and their questions. */
  readonly answers?: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** The output of block and additions, if it is not the one on the page. */
  readonly prints?: string | RegExp;
}

export interface PageTest extends PageOptions {
  /** `ETCDCTL_ENDPOINTS` of the shell. By default, no store is there. */
  readonly endpoint?: string;
  /** Addresses and folders on the page, and what takes their places, one after the other. */
  readonly replace?: Readonly<Record<string, string>>;
  /** By the beginnings of the blocks. */
  readonly steps?: Readonly<Record<string, Step>>;
}

export function readPage(page: string): string {
  return readFileSync(join(PACKAGE, page), 'utf8');
}

/** The blocks of a page, also those in lists. */
export function commandsOf(text: string): Commands[] {
  const found: { commands: string; printed: string | undefined }[] = [];
  for (const [, indent, language, content] of text.matchAll(/^( *)```(sh|text)\n(.*?)^\1```$/gms)) {
    const lines = content!.replaceAll(new RegExp(`^${indent}`, 'gm'), '');
    if (language === 'sh') found.push({ commands: lines, printed: undefined });
    else if (found.length > 0) found.at(-1)!.printed = lines;
  }
  return found;
}

/**
 * Runs every block of a page in one shell, except those in {@link LEFT_OUT}, and compares the output of each with the
 * page. A block without output on the page must print nothing, unless its step says otherwise.
 */
export async function followPage(
  page: string,
  { endpoint = '127.0.0.1:1', replace = {}, steps = {}, ...options }: PageTest,
) {
  const skipped = LEFT_OUT.filter((block) => block.page === page);
  const blocks = commandsOf(readPage(page)).filter(
    ({ commands }) => !skipped.some(({ begins }) => commands.startsWith(begins)),
  );
  const stepOf = blocks.map(({ commands }) => Object.keys(steps).find((begins) => commands.startsWith(begins)));
  const scripts = blocks.map(({ commands }, i) => withStep(commands, steps[stepOf[i]!] ?? {}));
  const places = Object.keys(replace);
  const unused = [
    ...Object.keys(steps).filter((begins) => !stepOf.includes(begins)),
    ...places.filter((place) => !scripts.some((script) => script.includes(place))),
  ];
  expect(unused, `steps and addresses that ${page} does not have`).toEqual([]);
  const adapted = scripts.map((script) => ({
    commands: places.reduce((text, place) => text.replaceAll(place, replace[place]!), script),
    printed: undefined,
  }));
  // A store that happens to run on this machine is left alone.
  for (const { commands } of adapted) expect(commands).not.toMatch(/:23(?:79|80)\b/);
  const printed = await runPage(adapted, endpoint, options);
  for (const [i, { commands, printed: shown = '' }] of blocks.entries()) {
    const { prints = shown } = steps[stepOf[i]!] ?? {};
    if (typeof prints === 'string') expect(printed[i], commands).toBe(prints);
    else expect(printed[i], commands).toMatch(prints);
  }
}

function withStep(commands: string, step: Step): string {
  let block = commands;
  const changeCommand = (begins: string, change: (command: string) => string): void => {
    const at = `\n${block}`.indexOf(`\n${begins}`);
    if (at < 0) throw new Error(`no command begins with ${begins} in\n${commands}`);
    // Lines that end with a backslash go on.
    const [command] = /^(?:.*\\\n)*.*/.exec(block.slice(at))!;
    block = block.slice(0, at) + change(command) + block.slice(at + command.length);
  };
  for (const [begins, condition] of Object.entries(step.forever ?? {})) {
    changeCommand(begins, (command) => `${command.replace(/\s+# .*$/, '')} &\n${waitFor(condition, 'kill -0 $!')}`);
  }
  for (const [begins, condition] of Object.entries(step.until ?? {})) {
    changeCommand(begins, (command) => `${command}\n${waitFor(condition)}`);
  }
  for (const [begins, answers] of Object.entries(step.answers ?? {})) {
    const typed = Object.entries(answers).map(
      ([question, answer]) => `${waitFor(`grep --fixed-strings '${question}' $out`)}; echo '${answer}'`,
    );
    changeCommand(
      begins,
      (command) => `{ ${typed.join('; ')}; } | script --quiet --return --command "${command}" /dev/null`,
    );
  }
  return `${step.before ?? ''}\n${block}\n${step.after ?? ''}`;
}

/** A loop in the shell that ends when `condition` holds, or with an error when `mayWait` fails. */
export function waitFor(condition: string, mayWait = ':'): string {
  return `until { ${condition}; } > /dev/null 2>&1; do ${mayWait}; sleep 0.1; done`;
}

/** Variables that give a member free ports on 127.0.0.1, for pages where it has the default ones. */
export async function ownPorts(): Promise<{ endpoint: string; env: Record<string, string> }> {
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
  /** Variables, which override those of this process. */
  env?: Readonly<Record<string, string>>;
  timeoutMs?: number;
  /** Nothing is installed when the page begins. */
  isBare?: boolean;
  /** The command that runs the shell, such as `unshare --mount`. */
  wrapper?: readonly string[];
}

/** Runs the blocks and returns the output of each, without the trailing newline. Throws when the shell fails. */
export async function runPage(
  blocks: readonly Commands[],
  endpoint: string,
  options: PageOptions = {},
): Promise<string[]> {
  const folder = await mkdtemp(join(tmpdir(), 'roster-page-'));
  try {
    if (options.isBare) await mkdir(join(folder, 'work'));
    else await prepare(folder);
    const script = [
      'set -e',
      'finish() { for job in $(jobs -p); do kill $job 2> /dev/null || true; done; wait; }',
      'trap finish EXIT',
      ...blocks.map(({ commands }, i) => `out=${folder}/out.${i}\n{\n${commands}\n} > $out`),
    ].join('\n');
    const env: NodeJS.ProcessEnv = { ...process.env, ETCDCTL_ENDPOINTS: endpoint, ...options.env };
    env.PATH = `${join(folder, 'bin')}:${env.PATH}`;
    const command = [...(options.wrapper ?? []), 'bash', '-c', script];
    const failure = await shell(command, join(folder, 'work'), env, options.timeoutMs ?? TIMEOUT_MS);
    const printed: string[] = [];
    for (const i of blocks.keys())
      printed.push(await readFile(join(folder, `out.${i}`), 'utf8').catch(() => 'not run'));
    if (failure !== undefined) throw new Error(`${failure}\nprinted so far:\n${printed.join('---\n')}`);
    return printed;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Puts `roster` and `rosterctl` on the PATH, and the package into node_modules. */
async function prepare(folder: string): Promise<void> {
  await mkdir(join(folder, 'bin'));
  await mkdir(join(folder, 'work', 'node_modules'), { recursive: true });
  await symlink(PACKAGE, join(folder, 'work', 'node_modules', 'rosterd'));
  for (const [name, args] of [
    ['roster', [...MEMBER_NODE_FLAGS, rosterMain]],
    ['rosterctl', [rosterctlMain]],
  ] as const) {
    const file = join(folder, 'bin', name);
    await writeFile(file, `#!/bin/sh\nexec '${process.execPath}' '${args.join("' '")}' "$@"\n`);
    await chmod(file, 0o755);
  }
  await symlink(process.execPath, join(folder, 'bin', 'node'));
}

/** Resolves with an error message, or undefined on success. Kills all processes that the script has left. */
function shell(
  [program, ...args]: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
  timeoutMs: number,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const child = spawn(program!, args, { cwd, env, detached: true, stdio: ['ignore', 'ignore', 'pipe'] });
    let complaints = '';
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      complaints += chunk;
    });
    const endGroup = (): void => {
      try {
        process.kill(-child.pid!, 'SIGKILL');
      } catch {
        // No process of the group is left.
      }
    };
    const timer = setTimeout(() => {
      const ps = ['-o', 'pid,stat,etime,time,wchan,args', '--cols', '200', '--sid', `${child.pid}`];
      complaints += `\ntimed out after ${timeoutMs} ms with these processes:\n${spawnSync('ps', ps).stdout ?? ''}`;
      endGroup();
    }, timeoutMs);
    child.once('exit', (code, signal) => {
      clearTimeout(timer);
      endGroup();
      resolve(code === 0 ? undefined : `the page's shell ended with ${code ?? signal}: ${complaints}`);
    });
  });
}

/** The etcd binary to benchmark against: the one on the PATH, unless `--etcd PATH` overrides it. */
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';

let binary = 'etcd';

export function getEtcdBinary(): string {
  return binary;
}

/** Returns the version, or `none` if the binary cannot be run. */
export function readEtcdVersion(): string {
  try {
    return /etcd Version: (\S+)/.exec(execFileSync(binary, ['--version'], { encoding: 'utf8' }))?.[1] ?? 'unknown';
  } catch {
    // Without etcd, only Roster is measured.
    return 'none';
  }
}

/** Consumes `--etcd PATH` from a benchmark's arguments and returns the remaining arguments. */
export function takeEtcdFlag(args: readonly string[]): string[] {
  const { tokens } = parseArgs({
    args: [...args],
    options: { etcd: { type: 'string' } },
    strict: false,
    allowPositionals: true,
    tokens: true,
  });
  const flag = tokens.find((token) => token.kind === 'option' && token.name === 'etcd');
  if (flag?.kind !== 'option') return [...args];
  if (flag.value === undefined) throw new Error('--etcd needs the path of an etcd binary');
  binary = flag.value;
  return args.filter((_, i) => i !== flag.index && (flag.inlineValue === true || i !== flag.index + 1));
}

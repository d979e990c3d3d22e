/**
 * A root directory that contains only the executable and its required libraries. Running commands in it requires root
 * privileges.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { listLibraries } from './libraries.ts';

/** The glibc libraries and the three GCC runtime libraries. */
const LIBRARY_PATTERN = /^(?:ld-linux-.*|lib(?:c|m|dl|pthread|stdc\+\+|gcc_s|atomic))\.so/;
/** `$0` is the root directory. The executable loads native addons through /proc. */
const CHROOT_SCRIPT = 'mount --bind /proc "$0/proc" && exec env -i PATH=/usr/bin "$(command -v chroot)" "$0" "$@"';

export class BareRoot {
  readonly directory = mkdtempSync(join(tmpdir(), 'roster-root-'));
  readonly #processes: TestProcess[] = [];

  constructor(executable: string) {
    for (const path of ['usr/bin', 'proc', 'data', 'run', 'tmp'])
      mkdirSync(join(this.directory, path), { recursive: true });
    cpSync(executable, join(this.directory, 'usr/bin/roster'));
    symlinkSync('roster', join(this.directory, 'usr/bin/rosterctl'));
    for (const path of listLibraries(executable)) {
      if (!LIBRARY_PATTERN.test(basename(path))) throw new Error(`the executable needs ${path}, too`);
      mkdirSync(join(this.directory, dirname(path)), { recursive: true });
      cpSync(realpathSync(path), join(this.directory, path));
    }
  }

  /** Writes a file, creating its parent directories. */
  write(path: string, text: string): void {
    const file = join(this.directory, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }

  start(...command: string[]): TestProcess {
    const actor = new TestProcess('unshare', this.#buildUnshareArgs(command));
    this.#processes.push(actor);
    return actor;
  }

  /** Runs a command to completion and returns its exit status and output. */
  run(...command: string[]): { status: number | null; output: string } {
    const { status, stdout, stderr } = spawnSync('unshare', this.#buildUnshareArgs(command), { encoding: 'utf8' });
    return { status, output: stdout + stderr };
  }

  /** Lists all files, excluding the running system's virtual files. */
  listFiles(): string[] {
    return readdirSync(this.directory, { recursive: true, encoding: 'utf8' }).sort();
  }

  async remove(): Promise<void> {
    for (const actor of this.#processes.reverse()) await actor.kill('SIGKILL');
    rmSync(this.directory, { recursive: true, force: true });
  }

  #buildUnshareArgs(command: readonly string[]): string[] {
    return ['--mount', 'sh', '-c', CHROOT_SCRIPT, this.directory, ...command];
  }
}

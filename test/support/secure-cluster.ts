/** Member processes with TLS, authentication and optional client certificates, as hosts with join tokens need them. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { runTls } from '../../server/programs/tls/command.ts';
import { type Outcome, rosterctl } from '../ctl/run-ctl.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { freePort } from './ports.ts';
import { rosterMain } from './roster.ts';
import { WAIT_TIMEOUT_MS } from './timeouts.ts';

export const PATIENCE = { timeout: WAIT_TIMEOUT_MS, interval: 50 };

interface Member {
  readonly name: string;
  readonly url: string;
  readonly peerUrl: string;
  process?: TestProcess;
}

export class SecureCluster {
  readonly members: Member[] = [];
  /** Every process started so far, including hosts. */
  readonly processes: TestProcess[] = [];
  /** What rosterctl has printed, except for new tokens. */
  transcript = '';
  readonly #directory = mkdtempSync(join(tmpdir(), 'roster-secure-'));

  async start(size: number): Promise<void> {
    for (const name of ['a', 'b', 'c'].slice(0, size)) {
      const [url, peerUrl] = [`https://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
      this.members.push({ name, url, peerUrl });
    }
    for (const line of ['ca', 'member m=127.0.0.1', 'client root']) await this.tls(line);
    for (const member of this.members) this.launch(member);
    for (const line of ['user add root --no-password', 'user grant-role root root', 'auth enable']) {
      await vi.waitFor(() => this.succeed(line), PATIENCE);
    }
    await this.#waitForTokens();
  }

  path = (...names: string[]): string => join(this.#directory, ...names);

  tls = (line: string): Promise<string> => runTls([...line.split(' '), '--dir', this.path('tls')]);

  /** Runs rosterctl as root. */
  async ctl(line: string): Promise<Outcome> {
    const env = {
      ETCDCTL_ENDPOINTS: this.members.map(({ url }) => url).join(),
      ETCDCTL_CACERT: this.path('tls/ca.pem'),
      ETCDCTL_CERT: this.path('tls/root/cert.pem'),
      ETCDCTL_KEY: this.path('tls/root/key.pem'),
      ETCDCTL_COMMAND_TIMEOUT: '30s',
    };
    const outcome = await rosterctl(line.split(' '), { env });
    this.transcript += outcome.stderr + (line.startsWith('token create') ? '' : outcome.stdout);
    return outcome;
  }

  async succeed(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.ctl(line);
    expect(code, stderr).toBe(0);
    return stdout;
  }

  /** Returns the path of the join file. */
  async createJoinFile(name: string, flags = '--preset agent'): Promise<string> {
    writeFileSync(this.path(`${name}.token`), await this.succeed(`token create ${name} --join ${flags}`));
    return this.path(`${name}.token`);
  }

  async listHosts(): Promise<string[]> {
    const { hosts } = JSON.parse(await this.succeed('token hosts -w json')) as { hosts: { name: string }[] };
    return hosts.map(({ name }) => name);
  }

  spawn(args: readonly string[], env?: Record<string, string>): TestProcess {
    this.processes.push(new TestProcess(process.execPath, [rosterMain, ...args], env));
    return this.processes.at(-1)!;
  }

  launch(member: Member): void {
    member.process = this.spawn([
      'serve',
      ...this.#formatIdentityFlags(member),
      `--listen-client-urls=${member.url}`,
      `--advertise-client-urls=${member.url}`,
      `--listen-peer-urls=${member.peerUrl}`,
      `--cert-file=${this.path('tls/m/cert.pem')}`,
      `--key-file=${this.path('tls/m/key.pem')}`,
      `--trusted-ca-file=${this.path('tls/m/ca.pem')}`,
      '--client-cert-auth',
      '--client-cert-optional',
    ]);
  }

  /** Restarts all members, from `snapshot` if it is set. */
  async restart(snapshot?: string): Promise<void> {
    await Promise.all(this.members.map((member) => member.process!.kill('SIGKILL')));
    for (const member of snapshot === undefined ? [] : this.members) {
      rmSync(this.path(member.name), { recursive: true });
      await this.succeed(`snapshot restore ${snapshot} ${this.#formatIdentityFlags(member).join(' ')}`);
    }
    for (const member of this.members) this.launch(member);
    await this.#waitForTokens();
  }

  async stop(): Promise<void> {
    await Promise.all(this.processes.map((each) => each.kill('SIGKILL')));
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #formatIdentityFlags({ name, peerUrl }: Member): string[] {
    return [
      `--name=${name}`,
      `--data-dir=${this.path(name)}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${this.members.map((each) => `${each.name}=${each.peerUrl}`).join()}`,
    ];
  }

  /** Credentials can change only once every member has reported its version. */
  async #waitForTokens(): Promise<void> {
    await vi.waitFor(
      async () => expect((await this.ctl('token revoke none')).stderr).toContain('no token has'),
      PATIENCE,
    );
  }
}

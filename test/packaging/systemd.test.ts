import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { TestProcess } from '../e2e/discovery/harness.ts';
import { requirePeers } from '../support/peers.ts';
import { rosterctlMain } from '../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { PortMap } from './port-map.ts';
import { fetchStatus, startRosterCommand } from './roster-command.ts';
import { readUnitCommand, SYSTEMD_DIRECTORY, UNITS } from './units.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
/** Maximum `systemd-analyze security` exposure score, on a scale from 0 (safe) to 10. */
const EXPOSURE_MAX = { roster: 2, 'roster-registrator': 2, 'roster-confd': 5 };

describe('the systemd units', () => {
  let directory = '';
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'roster-units-'));
    // systemd-analyze checks that the executable exists.
    const program = join(directory, 'roster');
    writeFileSync(program, '#!/bin/sh\n');
    chmodSync(program, 0o755);
    for (const unit of UNITS) {
      const text = readFileSync(`${SYSTEMD_DIRECTORY}${unit}.service`, 'utf8');
      writeFileSync(join(directory, `${unit}.service`), text.replace('ExecStart=roster', `ExecStart=${program}`));
    }
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  it.for(UNITS)('%s is valid and hardened', (unit, context) => {
    const { 'systemd-analyze': analyze } = requirePeers(context, 'systemd-analyze');
    const file = join(directory, `${unit}.service`);
    const { status, stderr } = spawnSync(analyze, ['verify', '--man=no', file], { encoding: 'utf8' });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
    const report = execFileSync(analyze, ['security', '--offline=yes', '--no-pager', file], { encoding: 'utf8' });
    const exposure = Number(/Overall exposure level for .*: ([\d.]+)/.exec(report)?.[1]);
    expect(exposure, report).toBeLessThanOrEqual(EXPOSURE_MAX[unit]);
  });

  it('give the member a writable /var/log/roster for the audit log', () => {
    expect(readFileSync(`${SYSTEMD_DIRECTORY}roster.service`, 'utf8')).toMatch(/^LogsDirectory=roster$/m);
  });

  it('run as users that sysusers.d creates', (context) => {
    const { 'systemd-sysusers': sysusers } = requirePeers(context, 'systemd-sysusers');
    const root = join(directory, 'root');
    mkdirSync(join(root, 'etc/sysusers.d'), { recursive: true });
    cpSync(`${SYSTEMD_DIRECTORY}sysusers.d/roster.conf`, join(root, 'etc/sysusers.d/roster.conf'));
    execFileSync(sysusers, [`--root=${root}`]);
    const users = readFileSync(join(root, 'etc/passwd'), 'utf8').split('\n');
    const groups = readFileSync(join(root, 'etc/group'), 'utf8').split('\n');
    const findEntry = (lines: string[], name: string) => lines.find((line) => line.startsWith(`${name}:`));
    for (const unit of UNITS) {
      const user = /^User=(.*)$/m.exec(readFileSync(`${SYSTEMD_DIRECTORY}${unit}.service`, 'utf8'))![1]!;
      if (user !== 'root') expect(findEntry(users, user)).toMatch(/nologin$/);
    }
    expect(findEntry(groups, 'docker')).toMatch(/:roster-registrator$/);
  });

  describe('with every example in their environment files enabled', () => {
    const HOSTS = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
    const portMap = new PortMap();
    const started: TestProcess[] = [];
    afterAll(() => Promise.all(started.map((actor) => actor.kill('SIGKILL'))));

    /**
     * Starts a unit's command on one of the simulated hosts. Each host keeps its system directories under its own
     * subdirectory.
     */
    async function start(unit: string, host: string, change = (text: string) => text) {
      const { args, env: examples } = readUnitCommand(unit);
      // The default CA is a public one.
      const env = { ...examples, CONFD_ACME_DIRECTORY: 'https://127.0.0.1:14000/dir' };
      const adjust = (text: string) =>
        portMap.translate(
          change(text).replaceAll(/\/(?:etc|usr\/local|var\/lib)\//g, (path) => join(directory, host, path)),
          host,
        );
      const adjusted = await Promise.all(Object.entries(env).map(async ([name, value]) => [name, await adjust(value)]));
      const actor = startRosterCommand(await Promise.all(args.map(adjust)), Object.fromEntries(adjusted));
      started.push(actor);
      return actor;
    }

    it('start three members, an agent and a renderer', async () => {
      for (const [i, host] of HOSTS.entries()) {
        // The examples target the first of three hosts, but the member list is the same on all of them. Drop the second
        // client address, because both would map to the same port.
        const adaptToHost = (text: string) => {
          if (text.includes(',b=')) return text;
          return text
            .replaceAll(HOSTS[0]!, host)
            .replace(/,.*127.*/, '')
            .replace(/^a$/, ['a', 'b', 'c'][i]!);
        };
        await start('roster', host, adaptToHost);
      }
      for (const host of HOSTS) {
        const url = `http://${await portMap.at(host, 2379)}/readyz`;
        await expect.poll(() => fetchStatus(url), POLL_OPTIONS).toBe(200);
      }
      const [host] = HOSTS as [string];
      const etc = join(directory, host, 'etc');
      for (const subdirectory of ['roster/services.d', 'confd/conf.d', 'confd/templates'])
        mkdirSync(join(etc, subdirectory), { recursive: true });
      writeFileSync(join(etc, 'roster/services.d/web.toml'), '[[service]]\nname = "web"\nip = "10.0.0.7"\nport = 80\n');
      const bin = join(directory, host, 'usr/local/bin');
      mkdirSync(bin, { recursive: true });
      writeFileSync(join(bin, 'dns-hook'), '#!/bin/sh\n', { mode: 0o755 });
      const keyFile = join(etc, 'roster/renderer.key');
      execFileSync(process.execPath, [
        rosterctlMain,
        'config',
        'encrypt',
        '--secret-key-file',
        keyFile,
        '--new-key',
        'k1',
      ]);
      const rendered = join(directory, 'web.txt');
      writeFileSync(
        join(etc, 'confd/conf.d/web.toml'),
        `[template]\nsrc = "web.tmpl"\ndest = "${rendered}"\nkeys = ["/services/web"]\n`,
      );
      writeFileSync(join(etc, 'confd/templates/web.tmpl'), '{{range gets "/services/web/*"}}{{.Value}}{{end}}');
      for (const [unit, port] of [
        ['roster-registrator', 8090],
        ['roster-confd', 8091],
      ] as const) {
        const actor = await start(unit, host);
        const url = `http://${await portMap.at(host, port)}/ready`;
        await expect.poll(() => fetchStatus(url), { ...POLL_OPTIONS, message: actor.stderr }).toBe(200);
      }
      await expect.poll(() => readFileSync(rendered, 'utf8'), POLL_OPTIONS).toBe('10.0.0.7:80');
    });
  });
});

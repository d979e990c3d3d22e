import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { runInit } from '../../cli/init/command.ts';
import type { TestProcess } from '../e2e/discovery/harness.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { rosterMain } from '../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { fetchStatus, startRosterCommand } from './roster-command.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };

describe('roster init', () => {
  let directory = '';
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'roster-init-'));
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  const buildPaths = (name: string) => {
    const [config, unit] = [join(directory, name, 'roster.yaml'), join(directory, name, 'roster.service')];
    return { config, unit, flags: ['--config', config, '--unit', unit, '--data-dir', join(directory, name, 'data')] };
  };
  const init = (...args: string[]) =>
    spawnSync(process.execPath, [rosterMain, 'init', ...args], { encoding: 'utf8', input: '' });
  const readExecStart = (unit: string) => /^ExecStart=(.*)$/m.exec(readFileSync(unit, 'utf8'))![1]!.split(' ');

  it('writes a working config and unit for each of three members', async (context) => {
    const ports = ['--client-port', `${await freePort()}`, '--peer-port', `${await freePort()}`];
    const members = 'a=127.0.0.1,b=127.0.0.2,c=127.0.0.3';
    const actors: TestProcess[] = [];
    try {
      for (const name of ['a', 'b', 'c']) {
        const { config, unit, flags } = buildPaths(name);
        const { status, stdout, stderr } = init('--name', name, '--members', members, ...ports, ...flags);
        expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
        expect(stdout).toContain(`wrote ${config}\nwrote ${unit}\n`);
        const [node, main, ...args] = readExecStart(unit);
        expect([node, main]).toEqual([process.execPath, rosterMain]);
        actors.push(startRosterCommand(args));
      }
      for (const [i, host] of ['127.0.0.1', '127.0.0.2', '127.0.0.3'].entries())
        await expect
          .poll(() => fetchStatus(`http://${host}:${ports[1]}/readyz`), { ...POLL_OPTIONS, message: actors[i]!.stderr })
          .toBe(200);
    } finally {
      await Promise.all(actors.map((actor) => actor.kill('SIGKILL')));
    }
    const { 'systemd-analyze': analyze } = requirePeers(context, 'systemd-analyze');
    const { status, stderr } = spawnSync(analyze, ['verify', '--man=no', buildPaths('a').unit], { encoding: 'utf8' });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  });

  it('prints the commands to run on the other hosts', () => {
    const { flags } = buildPaths('others');
    const { stdout } = init(
      '--name',
      'b',
      '--members',
      'a=10.0.0.1,b=10.0.0.2,c=10.0.0.3',
      '--listen-address',
      '10.0.0.2',
      ...flags,
    );
    expect(stdout).toContain(`On the other hosts, run:
  roster init --name a --members a=10.0.0.1,b=10.0.0.2,c=10.0.0.3
  roster init --name c --members a=10.0.0.1,b=10.0.0.2,c=10.0.0.3
`);
  });

  it('overwrites files only with --force', () => {
    const { config, flags } = buildPaths('twice');
    expect(init('--name', 'a', ...flags).status).toBe(0);
    const { status, stderr } = init('--name', 'b', ...flags);
    expect({ status, stderr }).toEqual({ status: 1, stderr: expect.stringContaining(config) });
    expect(parse(readFileSync(config, 'utf8')).name).toBe('a');
    expect(init('--name', 'b', '--force', ...flags).status).toBe(0);
    expect(parse(readFileSync(config, 'utf8')).name).toBe('b');
  });

  it.each([
    [['--members', 'a=10.0.0.1,b'], 'invalid member "b": expected NAME=ADDRESS, such as a=10.0.0.1'],
    [['--name', 'x', '--members', 'a=10.0.0.1'], "this member's name, x, is not listed in --members"],
    [['--members', 'a=10.0.0.1,a=10.0.0.2'], 'two members are named a'],
    [['--address', 'http://10.0.0.1'], 'invalid --address "http://10.0.0.1"'],
    [['--name', 'a', '--address', '10.0.0.1', '--members', 'a=10.0.0.1'], 'remove --address'],
  ])('rejects %j', (args, reason) => {
    const { config, flags } = buildPaths('refused');
    const { status, stderr } = init(...args, ...flags);
    expect({ status, stderr }).toEqual({ status: 2, stderr: expect.stringContaining(reason) });
    expect(existsSync(config)).toBe(false);
  });

  it('prompts for members if no flag specifies them, and prompts again after invalid input', async () => {
    const { config } = buildPaths('asked');
    const questions: string[] = [];
    const answers = ['2', '3', '10.0.0.1', '', '10.0.0.2', 'db.example.org', 'c'];
    const ask = async (question: string, initial: string) => {
      questions.push(question);
      return answers.shift() || initial;
    };
    const output = await runInit(['--config', config, '--unit=', '--listen-address', '10.0.0.3'], ask);
    expect(output).toContain(`To start this member:\n  roster serve --config-file ${config}\n`);
    expect(questions.filter((question) => question.startsWith('Address of'))).toEqual(
      ['a', 'b', 'b', 'c'].map((name) => `Address of member ${name}`),
    );
    expect(parse(readFileSync(config, 'utf8'))).toMatchObject({
      name: 'c',
      'advertise-client-urls': 'http://db.example.org:2379',
      'listen-client-urls': 'http://10.0.0.3:2379,http://127.0.0.1:2379',
      'initial-cluster': 'a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://db.example.org:2380',
    });
  });
});

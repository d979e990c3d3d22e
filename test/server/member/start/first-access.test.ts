import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { readServeConfiguration } from '../../../../server/config/serve-flags.ts';
import { openWarnings, peerWarnings, wildcardWarnings } from '../../../../server/member/start/start-warnings.ts';
import { Actor } from '../../../e2e/discovery/stage.ts';
import { freePort } from '../../../support/ports.ts';
import { rosterMain } from '../../../support/roster.ts';

const PASSWORD = 'correct horse battery staple';

describe('ETCD_ROOT_PASSWORD', () => {
  let folder: string;
  let endpoint: string;
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'roster-first-'));
    endpoint = `127.0.0.1:${await freePort()}`;
  });
  afterAll(() => rm(folder, { recursive: true, force: true }));

  async function start(env: Record<string, string>): Promise<Actor> {
    const url = `http://${endpoint}`;
    const flags = [
      '--listen-client-urls',
      url,
      '--advertise-client-urls',
      url,
      '--listen-peer-urls',
      'http://127.0.0.1:0',
    ];
    const server = new Actor(
      process.execPath,
      [rosterMain, 'serve', '--data-dir', join(folder, 'data'), ...flags],
      env,
    );
    await server.says('"msg":"serving clients"');
    return server;
  }
  const read = async (identity: { user?: string; password?: string } = {}) => {
    const client = new Client({ endpoints: [endpoint], ...identity });
    try {
      return await client.get('a').then(
        () => 'allowed',
        (error: Error) => error.message,
      );
    } finally {
      client.close();
    }
  };
  const root = (password: string) => ({ user: 'root', password });

  it('protects the store from the first request and never overrides later changes', async () => {
    let server = await start({ ETCD_ROOT_PASSWORD: PASSWORD });
    expect({ stranger: await read(), root: await read(root(PASSWORD)) }).toEqual({
      stranger: 'etcdserver: user name is empty',
      root: 'allowed',
    });
    expect(server.errors).toContain('authentication is enabled');
    expect(server.errors).not.toContain(PASSWORD);
    await server.end('SIGTERM');

    server = await start({ ETCD_ROOT_PASSWORD: 'another' });
    expect({ first: await read(root(PASSWORD)), other: await read(root('another')) }).toEqual({
      first: 'allowed',
      other: 'etcdserver: authentication failed, invalid user ID or password',
    });
    const post = async (path: string, body: object, token = '') => {
      const headers = { authorization: token };
      const answer = await fetch(`http://${endpoint}/v3/auth/${path}`, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      });
      return (await answer.json()) as { token: string };
    };
    await post('disable', {}, (await post('authenticate', { name: 'root', password: PASSWORD })).token);
    await server.end('SIGTERM');

    server = await start({ ETCD_ROOT_PASSWORD: PASSWORD });
    expect(await read(), 'an operator has disabled authentication').toBe('allowed');
    expect(server.errors).toContain('ETCD_ROOT_PASSWORD is ignored');
    await server.end('SIGTERM');
  });

  it('can be read from a file, and a missing file is an error', async () => {
    const path = join(folder, 'password');
    await writeFile(path, `${PASSWORD}\n`);
    const configured = (environment: Record<string, string>) => readServeConfiguration([], environment);
    const { access, warnings } = configured({ ETCD_ROOT_PASSWORD_FILE: path, ALLOW_NONE_AUTHENTICATION: 'yes' });
    expect({ access, warnings }).toEqual({ access: { rootPassword: PASSWORD, openOnPurpose: true }, warnings: [] });
    expect(() => configured({ ETCD_ROOT_PASSWORD_FILE: join(folder, 'none') })).toThrow(
      'ETCD_ROOT_PASSWORD_FILE: ENOENT',
    );
  });
});

describe('startup warnings', () => {
  const flags = (...args: string[]) => readServeConfiguration(args, {}).flags;
  const listen = (url: string, ...more: string[]) =>
    openWarnings(flags('--listen-client-urls', url, '--advertise-client-urls', 'http://a:1', ...more));
  const tls = ['--cert-file=c', '--key-file=k'];

  it('name advertised addresses that other hosts cannot connect to', () => {
    const told = flags(
      '--advertise-client-urls',
      'http://0.0.0.0:2379,http://a:1',
      '--initial-advertise-peer-urls',
      'http://[::]:2380',
    );
    expect(wildcardWarnings(told, true)).toEqual([
      expect.stringContaining('--advertise-client-urls http://0.0.0.0:2379: other hosts cannot connect'),
      expect.stringContaining('--initial-advertise-peer-urls http://[::]:2380: other hosts cannot connect'),
    ]);
    expect(wildcardWarnings(told, false)).toHaveLength(1);
    expect(wildcardWarnings(flags(), true)).toEqual([]);
  });

  it('name peer URLs where anyone can impersonate a member', () => {
    const told = (url: string, ...more: string[]) =>
      peerWarnings(flags('--listen-peer-urls', url, '--initial-advertise-peer-urls', 'http://a:1', ...more));
    const peerTls = ['--peer-cert-file=c', '--peer-key-file=k'];
    expect(told('http://0.0.0.0:2380')).toEqual([
      expect.stringContaining('anyone who can reach http://0.0.0.0:2380 can impersonate a member'),
    ]);
    expect(told('https://10.0.0.1:2380', ...peerTls)).toHaveLength(1);
    expect(told('https://10.0.0.1:2380', ...peerTls, '--peer-trusted-ca-file=ca')).toEqual([]);
    expect(told('http://127.0.0.1:2380')).toEqual([]);
  });

  it('name client URLs where anyone can read and write keys', () => {
    expect(listen('http://0.0.0.0:2379,http://127.0.0.1:2379')).toEqual([
      expect.stringContaining('anyone who can reach http://0.0.0.0:2379 can read and modify all keys'),
    ]);
    expect(listen('https://10.0.0.1:2379', ...tls)).toHaveLength(1);
    expect(listen('https://10.0.0.1:2379', ...tls, '--trusted-ca-file=ca')).toEqual([]);
    expect(listen('http://localhost:1,http://127.0.0.1:1,http://[::1]:1')).toEqual([]);
  });
});

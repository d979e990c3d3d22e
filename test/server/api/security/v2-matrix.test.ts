import { request as httpRequest } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PermissionType } from '../../../../core/wire/messages.ts';
import { putRequest } from '../../../core/apply/harness.ts';
import { TestMember } from './member.ts';

/**
 * Tests every kind of v2 request with every user and credential type while auth is enabled. `reader` can read all keys
 * with the prefix `/p`, `writer` can write them, and `both` can do both. `exact` can read and write only the key
 * `/p/f`, and `inside` only keys under `/p/`.
 */
const USERS = ['none', 'reader', 'writer', 'both', 'exact', 'inside', 'root'] as const;
type User = (typeof USERS)[number];

const ALL_USERS = USERS;
const ROOT_ONLY = ['root'] as const;

interface Case {
  readonly method: string;
  readonly path: string;
  readonly allowedUsers: readonly User[];
  readonly body?: string;
  readonly type?: string;
}

const httpCase = (method: string, path: string, who: readonly User[], body?: string): Case => ({
  method,
  path,
  allowedUsers: who,
  ...(body === undefined ? {} : { body }),
});
const keysCase = (method: string, path: string, who: readonly User[], body?: string) =>
  httpCase(method, `/v2/keys${path}`, who, body);
const jsonCase = (method: string, path: string, body: object): Case => ({
  ...httpCase(method, path, ROOT_ONLY, JSON.stringify(body)),
  type: 'application/json',
});

const READERS = ['reader', 'both', 'root'] as const;
const WRITERS = ['writer', 'both', 'root'] as const;
const READ_FILE = ['reader', 'both', 'exact', 'inside', 'root'] as const;
const WRITE_FILE = ['writer', 'both', 'exact', 'inside', 'root'] as const;
const BOTH_FILE = ['both', 'exact', 'inside', 'root'] as const;

const CASES: readonly Case[] = [
  keysCase('GET', '/p/f', READ_FILE),
  keysCase('HEAD', '/p/f', READ_FILE),
  keysCase('GET', '/p/f?quorum=true', READ_FILE),
  keysCase('GET', '/p/none', ['reader', 'both', 'inside', 'root']),
  keysCase('GET', '/p', READERS),
  keysCase('GET', '/p?recursive=true', READERS),
  keysCase('GET', '/p/', ['reader', 'both', 'inside', 'root']),
  keysCase('GET', '/p/?recursive=true', ['reader', 'both', 'inside', 'root']),
  keysCase(
    'GET',
    '/p/f/',
    READ_FILE.filter((user) => user !== 'exact'),
  ),
  keysCase('GET', '/', ROOT_ONLY),
  keysCase('GET', '/?recursive=true', ROOT_ONLY),
  keysCase('GET', '/q/f', ROOT_ONLY),
  keysCase('GET', '/q', ROOT_ONLY),
  keysCase('GET', '/', ROOT_ONLY),
  keysCase('GET', '/p/f?wait=true&waitIndex=1', READ_FILE),
  keysCase('GET', '/p?wait=true&recursive=true&waitIndex=1', READERS),
  keysCase('GET', '/?wait=true&recursive=true&waitIndex=1', ROOT_ONLY),
  keysCase('GET', '/q/f?wait=true&waitIndex=1', ROOT_ONLY),
  keysCase('PUT', '/p/f', WRITE_FILE, 'value=1'),
  keysCase('PUT', '/p/f?prevExist=true', WRITE_FILE, 'value=1'),
  keysCase('PUT', '/p/f', WRITE_FILE, 'value=1&ttl=1000'),
  keysCase('PUT', '/p/f', WRITE_FILE, 'refresh=true&ttl=1000'),
  keysCase('PUT', '/p/f?prevValue=no', BOTH_FILE, 'value=1'),
  keysCase('PUT', '/p/f?prevIndex=1', BOTH_FILE, 'value=1'),
  keysCase('PUT', '/p/d?dir=true&prevExist=true', ['writer', 'both', 'inside', 'root']),
  keysCase('PUT', '/p?dir=true&prevExist=true&ttl=1000', WRITERS),
  keysCase('PUT', '/p?prevExist=true', WRITERS, 'ttl=1000'),
  keysCase('PUT', '/q/f', ROOT_ONLY, 'value=1'),
  keysCase('PUT', '/pq', ['writer', 'both', 'root'], 'value=1'),
  keysCase('POST', '/p/d', ['writer', 'both', 'inside', 'root'], 'value=1'),
  keysCase('POST', '/p', ['writer', 'both', 'inside', 'root'], 'value=1'),
  keysCase('POST', '/q', ROOT_ONLY, 'value=1'),
  keysCase('POST', '/', ROOT_ONLY, 'value=1'),
  keysCase('DELETE', '/p/none', ['writer', 'both', 'inside', 'root']),
  keysCase('DELETE', '/p/f?prevValue=no', BOTH_FILE),
  keysCase('DELETE', '/p/none?recursive=true', ['writer', 'both', 'inside', 'root']),
  keysCase('DELETE', '/p/f/x?recursive=true', ['writer', 'both', 'inside', 'root']),
  keysCase('DELETE', '/?recursive=true', ROOT_ONLY),
  keysCase('DELETE', '/q/f', ROOT_ONLY),
  httpCase('GET', '/v2/machines', ALL_USERS),
  httpCase('GET', '/v2/members', ALL_USERS),
  httpCase('GET', '/v2/members/leader', ALL_USERS),
  jsonCase('POST', '/v2/members', { peerURLs: ['nonsense'] }),
  jsonCase('PUT', '/v2/members/12', { peerURLs: ['http://127.0.0.1:1'] }),
  httpCase('DELETE', '/v2/members/12', ROOT_ONLY),
  httpCase('GET', '/v2/stats/self', ALL_USERS),
  httpCase('GET', '/v2/stats/leader', ALL_USERS),
  httpCase('GET', '/v2/stats/store', ALL_USERS),
  httpCase('PUT', '/v2/auth/enable', ROOT_ONLY),
  httpCase('GET', '/v2/auth/users', ROOT_ONLY),
  httpCase('GET', '/v2/auth/users/reader', ROOT_ONLY),
  httpCase('PUT', '/v2/auth/users/reader', ROOT_ONLY, '{}'),
  httpCase('DELETE', '/v2/auth/users/nobody', ROOT_ONLY),
  httpCase('GET', '/v2/auth/roles', ROOT_ONLY),
  httpCase('GET', '/v2/auth/roles/reader', ROOT_ONLY),
  httpCase('PUT', '/v2/auth/roles/reader', ROOT_ONLY, '{}'),
  httpCase('DELETE', '/v2/auth/roles/nothing', ROOT_ONLY),
];

let member: TestMember;
const tokens = new Map<string, string>();
let checkedCellCount = 0;

interface Reply {
  readonly status: number;
  readonly text: string;
}

/** Sends a request. For an accepted watch, resolves with the status and an empty body. */
function sendRequest({ method, path, body, type }: Case, headers: Record<string, string>): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const form = body === undefined ? {} : { 'Content-Type': type ?? 'application/x-www-form-urlencoded' };
    const request = httpRequest(
      `http://${member.endpoint}${path}`,
      { method, headers: { ...form, ...headers }, agent: false },
      (response) => {
        const done = (text: string) => resolve({ status: response.statusCode!, text });
        if (path.includes('wait=true') && response.statusCode === 200) {
          response.destroy();
          return done('');
        }
        let text = '';
        response.setEncoding('utf8').on('data', (chunk: string) => {
          text += chunk;
        });
        response.on('end', () => done(text));
      },
    );
    request.on('error', reject);
    request.end(body);
  });
}

const basicAuth = (user: string, password: string) => ({ Authorization: `Basic ${btoa(`${user}:${password}`)}` });

beforeAll(async () => {
  member = await TestMember.start();
  const change = (name: string, request: object, headers = {}) =>
    member.ok(`/etcdserverpb.Auth/${name}`, request, headers);
  const { READ: read, WRITE: write, READWRITE: readWrite } = PermissionType.values;
  const ranges: [string, number, string, string][] = [
    ['reader', read, '/p', '/q'],
    ['writer', write, '/p', '/q'],
    ['exact', readWrite, '/p/f', ''],
    ['inside', readWrite, '/p/', '/p0'],
  ];
  for (const [name, permType, key, range_end] of ranges) {
    await change('RoleAdd', { name });
    await change('RoleGrantPermission', { name, perm: { permType, key, range_end } });
  }
  await change('RoleAdd', { name: 'root' });
  for (const name of [...USERS, 'changed']) {
    await change('UserAdd', { name, password: `${name}'s` });
    const roles =
      name === 'none' ? [] : name === 'both' ? ['reader', 'writer'] : name === 'changed' ? ['root'] : [name];
    for (const role of roles) await change('UserGrantRole', { user: name, role });
  }
  for (const key of ['/p/f', '/p/d/x', '/q/f']) await member.ok('/etcdserverpb.KV/Put', putRequest(key, 'v'));
  await change('AuthEnable', {});
  for (const name of USERS) tokens.set(name, await member.login(name, `${name}'s`));
  // This successful request makes the server cache the old password.
  expect((await sendRequest(keysCase('GET', '/p/f', ALL_USERS), basicAuth('changed', "changed's"))).status).toBe(200);
  await change('UserChangePassword', { name: 'changed', password: 'new' }, { token: tokens.get('root')! });
});
afterAll(async () => {
  await member.stop();
});

const BAD_CREDENTIALS: readonly (readonly [string, () => Record<string, string>])[] = [
  ['no credentials', () => ({})],
  ['a wrong password', () => basicAuth('root', 'wrong')],
  ['an empty password', () => basicAuth('root', '')],
  ['an unknown user', () => basicAuth('stranger', 'x')],
  ['an empty user', () => basicAuth('', '')],
  ['the previous password', () => basicAuth('changed', "changed's")],
  ['credentials without a colon', () => ({ Authorization: `Basic ${btoa('root')}` })],
  ['an unsupported scheme', () => ({ Authorization: 'Digest x' })],
  ['an invalid token', () => ({ Authorization: 'aaaa.1' })],
  ['an empty header', () => ({ Authorization: '' })],
];

describe('the v2 API with auth enabled', () => {
  it.each(
    CASES.map((testCase) => [`${testCase.method} ${testCase.path} ${testCase.body ?? ''}`.trim(), testCase] as const),
  )('enforces permissions for %s', async (_name, testCase) => {
    for (const user of USERS) {
      const credentials = [basicAuth(user, `${user}'s`), { Authorization: tokens.get(user)! }];
      for (const headers of credentials) {
        const { status } = await sendRequest(testCase, headers);
        expect(status === 401 ? 'refused' : 'may', user).toBe(testCase.allowedUsers.includes(user) ? 'may' : 'refused');
        checkedCellCount++;
      }
    }
    for (const [description, headers] of BAD_CREDENTIALS) {
      const { status, text } = await sendRequest(testCase, headers());
      // After too many failures, the server rejects credentials without checking them.
      const isRejected = status === 401 || (status === 500 && text.includes('too many requests'));
      expect(isRejected, `${description}: ${status} ${text}`).toBe(true);
      checkedCellCount++;
    }
  });

  it('reports whether auth is enabled to unauthenticated clients', async () => {
    expect(await sendRequest(httpCase('GET', '/v2/auth/enable', ALL_USERS), {})).toMatchObject({
      status: 200,
      text: '{"enabled":true}\n',
    });
  });

  it('hides previous values from write-only users', async () => {
    const asWriter = basicAuth('writer', "writer's");
    const put = (body: string, query = '') =>
      sendRequest(keysCase('PUT', `/p/secret${query}`, ALL_USERS, body), asWriter);
    await sendRequest(keysCase('PUT', '/p/secret', ALL_USERS, 'value=hush'), basicAuth('root', "root's"));
    for (const { status, text } of [
      await put('refresh=true&ttl=1000'),
      await put('refresh=true&ttl=1000', '?prevExist=true'),
      await put('ttl=1000&value=mine', '?prevExist=true'),
      await sendRequest(keysCase('DELETE', '/p/secret', ALL_USERS), asWriter),
    ]) {
      expect(status).toBeLessThan(300);
      expect(text).not.toContain('hush');
      expect(text).not.toContain('prevNode');
    }
  });

  it('closes a watch when its user loses read permission', async () => {
    const ended = new Promise<void>((resolve, reject) => {
      const request = httpRequest(
        `http://${member.endpoint}/v2/keys/p?wait=true&recursive=true&stream=true`,
        { headers: basicAuth('both', "both's"), agent: false },
        (response) => {
          response.resume().on('end', resolve);
          const token = tokens.get('root')!;
          member
            .ok('/etcdserverpb.Auth/UserRevokeRole', { name: 'both', role: 'reader' }, { token })
            .catch((error: unknown) => reject(error as Error));
        },
      );
      request.on('error', reject);
      request.end();
    });
    await ended;
  });

  it('covers each request with every user and token', () => {
    expect(checkedCellCount).toBe(CASES.length * (2 * USERS.length + BAD_CREDENTIALS.length));
    process.stdout.write(`v2 auth matrix: ${checkedCellCount} cells\n`);
  });
});

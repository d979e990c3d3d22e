import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { send } from '../kv/http-requests.ts';
import { TestMember } from '../security/member.ts';

/** The expected results are the responses of Spring Cloud Config Server 4.3.0 for the same values stored in files. */
const VALUES: Readonly<Record<string, string>> = {
  'web/port': '8080',
  'web/db/host': 'db1',
  'web/db/pool': '5',
  'web/list/0': 'a',
  'web/list/1': 'b',
  'web/list/2': 'c',
  // biome-ignore lint/suspicious/noTemplateCurlyInString: placeholders of Spring
  'web/url': 'http://${db.host}:${port}/${missing}/${other:dflt}/\\${x}',
  'web/win': 'C:\\temp',
  'web,prod/port': '80',
  'web,prod/list/0': 'p',
  'web,prod/only/prod': 'yes',
  'web,dev/port': '99',
  'application/shared': 'on',
  'application/port': '1',
  'application/multi': 'a\nb',
  'application,prod/shared': 'prod',
  'application,prod/db/pool': '50',
  // This key was not part of the Spring setup.
  'teams/a/web/port': '7',
};
const PROD_VALUES = {
  shared: 'prod',
  port: '80',
  multi: 'a\nb',
  db: { host: 'db1', pool: '50' },
  // biome-ignore lint/suspicious/noTemplateCurlyInString: placeholders of Spring
  url: 'http://db1:80/${missing}/dflt/${x}',
  win: 'C:\\temp',
  only: { prod: 'yes' },
  // Spring's output formats replace the entire list instead.
  list: ['p', 'b', 'c'],
};

let member: TestMember;
const put = (name: string, body: string | Uint8Array) =>
  send(member.url, `/kv//config/${name}`, { method: 'PUT', body: body as string });
const get = (path: string, headers: Record<string, string> = {}) => send(member.url, `/config/${path}`, { headers });

beforeAll(async () => {
  member = await TestMember.start();
  for (const [name, value] of Object.entries(VALUES)) await put(name, value);
});
afterAll(() => member.stop());

describe('/config', () => {
  it('merges the sources for an application and profile into one document', async () => {
    expect((await get('web-prod.json')).json).toEqual(PROD_VALUES);
    expect((await get('web-prod,dev.json')).json).toMatchObject({ port: '99', shared: 'prod' });
    expect((await get('unknown-default.json')).json).toEqual({ shared: 'on', port: '1', multi: 'a\nb' });
  });

  it('overrides base values with label values, and both with profile values', async () => {
    expect((await get('teams%2Fa/web-default.json')).json).toMatchObject({ port: '7', shared: 'on' });
    expect((await get('teams(_)a/web-default.json')).json).toMatchObject({ port: '7', shared: 'on' });
    expect((await get('teams(_)a/web-prod.json')).json).toEqual(PROD_VALUES);
    expect((await get('main/web-prod.json')).json).toEqual(PROD_VALUES);
  });

  it('writes YAML and properties that parse back to the same strings', async () => {
    expect((await get('web-prod.yml')).text).toBe(
      [
        'db:',
        '  host: "db1"',
        '  pool: "50"',
        'list:',
        '  - "p"',
        'multi: "a\\nb"',
        'only:',
        '  prod: "yes"',
        'port: "80"',
        'shared: "prod"',
        // biome-ignore lint/suspicious/noTemplateCurlyInString: placeholders of Spring
        'url: "http://db1:80/${missing}/dflt/${x}"',
        'win: "C:\\\\temp"',
        '',
      ].join('\n'),
    );
    const properties = (await get('web-prod.properties')).text.split('\n');
    expect(properties).toContain('list[0]: p');
    expect(properties).toContain('multi: a\\nb');
    expect(properties).toContain('win: C:\\\\temp');
  });

  it('leaves placeholders unresolved on request and stops at circular references', async () => {
    const path = 'web-prod.json?resolvePlaceholders=false';
    expect((await get(path)).json).toMatchObject({ url: VALUES['web/url'] });
    // biome-ignore-start lint/suspicious/noTemplateCurlyInString: placeholders of Spring
    await put('circle/a', 'a${b}');
    await put('circle/b', 'b${a}');
    await put('circle/key', 'a');
    await put('circle/nested', '${${key}:x} ${none:${key}} ${open');
    const { json } = await get('circle-default.json');
    expect(json).toMatchObject({ nested: 'a${b} a ${open' });
    // Each of these 60 values doubles the previous one, so the expansion grows exponentially.
    for (let i = 0; i < 60; i++) await put(`bomb/v${i}`, i === 0 ? '0123456789' : `\${v${i - 1}}\${v${i - 1}}`);
    // biome-ignore-end lint/suspicious/noTemplateCurlyInString: placeholders of Spring
    expect(await get('bomb-default.json')).toMatchObject({ status: 400, json: { code: 'TooLarge' } });
  });

  it('responds like Spring Cloud Config Server, using prefixes as property source names', async () => {
    const { text, headers } = await get('web/prod,dev', {
      Accept: 'application/vnd.spring-cloud.config-server.v2+json',
    });
    expect(headers['content-type']).toBe('application/vnd.spring-cloud.config-server.v2+json');
    expect(JSON.parse(text)).toEqual({
      name: 'web',
      profiles: ['prod,dev'],
      label: null,
      version: expect.stringMatching(/^\d+$/),
      state: null,
      propertySources: [
        { name: '/config/web,dev/', source: { port: '99' } },
        { name: '/config/web,prod/', source: { port: '80', 'list[0]': 'p', 'only.prod': 'yes' } },
        { name: '/config/application,prod/', source: { shared: 'prod', 'db.pool': '50' } },
        expect.objectContaining({ name: '/config/web/' }),
        { name: '/config/application/', source: { shared: 'on', port: '1', multi: 'a\nb' } },
      ],
    });
    expect((await get('web/default/teams(_)a')).json).toMatchObject({
      label: 'teams/a',
      propertySources: [
        { name: '/config/teams/a/web/', source: { port: '7' } },
        { name: '/config/web/' },
        { name: '/config/application/' },
      ],
    });
  });

  it('returns a single value unchanged, including binary data', async () => {
    await put('web/logo.png', Buffer.from([0x89, 0x50, 0xff]));
    const response = await fetch(`${member.url}/config/web/prod/logo.png?useDefaultLabel`);
    expect([...new Uint8Array(await response.arrayBuffer())]).toEqual([0x89, 0x50, 0xff]);
    expect((await get('web/default/teams(_)a/port')).text).toBe('7');
    expect((await get('web/prod/db/pool?useDefaultLabel')).text).toBe('50');
    expect(await get('web/prod/nothing?useDefaultLabel')).toMatchObject({ status: 404, json: { code: 'KeyNotFound' } });
    expect((await get('web-default.json')).json).not.toHaveProperty('logo');
  });

  it('waits until a value changes', async () => {
    const first = await get('web-prod.json');
    const conditional = { 'If-None-Match': first.headers.etag! };
    await put('other/port', '1');
    expect((await get('web-prod.json', conditional)).status).toBe(304);
    const waiting = get('web-prod.json?wait=60', conditional);
    // This key is not part of the document, so it must not end the wait.
    await put('other/port', '2');
    await put('web,prod/port', '81');
    const second = await waiting;
    expect(second).toMatchObject({ status: 200, json: { port: '81' } });
    expect(second.headers.etag).not.toBe(conditional['If-None-Match']);
    expect((await get('web-prod.json?wait=1', { 'If-None-Match': second.headers.etag! })).status).toBe(304);
    await put('web,prod/port', '80');
  });

  it.each([
    ['web', 404],
    ['', 404],
    ['web//x', 404],
    ['%ff/default', 400],
    ['web-prod.json?wait=301', 400],
    ['web-prod.json?wait=x', 400],
    [`web/${Array.from({ length: 21 }, (_, i) => i)}`, 400],
  ])('rejects /config/%s', async (path, status) => {
    const response = await get(path);
    expect(response.status).toBe(status);
    expect(response.json).toHaveProperty('hint');
  });

  it('rejects more than 8 MiB of values', async () => {
    for (let i = 0; i < 7; i++) await put(`large/${i}`, 'x'.repeat(2 ** 20));
    expect((await get('large/default/0?useDefaultLabel')).status).toBe(200);
    await put('large/7', 'x'.repeat(2 ** 20 + 1));
    expect(await get('large/default/0?useDefaultLabel')).toMatchObject({ status: 413, json: { code: 'TooLarge' } });
  });

  it('is read-only', async () => {
    const response = await send(member.url, '/config/web-prod.json', { method: 'PUT', body: '{}' });
    expect([response.status, response.headers.allow]).toEqual([405, 'GET, HEAD']);
  });
});

describe('/config with authentication enabled', () => {
  const AUTH = '/etcdserverpb.Auth/';
  beforeAll(async () => {
    await member.ok(`${AUTH}UserAdd`, { name: 'root', password: 'root' });
    await member.ok(`${AUTH}RoleAdd`, { name: 'root' });
    await member.ok(`${AUTH}UserGrantRole`, { user: 'root', role: 'root' });
    await member.ok(`${AUTH}UserAdd`, { name: 'web', password: 'pass' });
    await member.ok(`${AUTH}RoleAdd`, { name: 'web' });
    await member.ok(`${AUTH}UserGrantRole`, { user: 'web', role: 'web' });
    const perm = { permType: 0, key: '/config/web', range_end: '/config/wec' };
    await member.ok(`${AUTH}RoleGrantPermission`, { name: 'web', perm });
    await member.ok(`${AUTH}AuthEnable`);
  });

  it.each([
    'web/prod',
    'web-prod.yaml',
    'web/prod/shared?useDefaultLabel',
    'web/default/teams(_)a',
    'web/prod?wait=300',
  ])('rejects %s without the required permissions', async (path) => {
    const callers = [{}, { 'X-Config-Token': 'wrong' }, { Authorization: `Basic ${btoa('web:pass')}` }];
    const responses = await Promise.all(callers.map((headers) => get(path, headers)));
    expect(responses.map(({ status }) => status)).toEqual([401, 401, 403]);
  });

  it("uses the caller's permissions and names the prefix that was denied", async () => {
    const headers = { Authorization: `Basic ${Buffer.from('web:pass').toString('base64')}` };
    expect(await get('web-prod.json')).toMatchObject({ status: 401, json: { code: 'UserEmpty' } });
    const denied = await get('web-prod.json', headers);
    expect(denied.status).toBe(403);
    expect(denied.json.error).toContain('/config/application,prod/');
    const { token } = (await member.ok(`${AUTH}Authenticate`, { name: 'root', password: 'root' })) as { token: string };
    expect((await get('web-prod.json', { 'X-Config-Token': token })).json).toEqual(PROD_VALUES);
  });
});

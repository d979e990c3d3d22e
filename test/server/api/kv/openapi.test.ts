import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { rpcs } from '../../../../core/rpc/table.ts';
import { buildOpenApiDocument } from '../../../../server/api/kv/openapi.ts';
import { PARAMETERS, type RequestKind } from '../../../../server/api/kv/parameters.ts';
import { TestMember } from '../security/member.ts';
import { send } from './http-requests.ts';

type Json = { [name: string]: Json } & { $ref?: string; properties?: Json };
interface Operation {
  operationId?: string;
  parameters?: { name: string; in: string; description?: string }[];
  responses: Record<string, { description: string; content?: Record<string, { schema: object }> }>;
}

let member: TestMember;
let document: { openapi: string; info: object; paths: Record<string, Record<string, Operation>>; components: Json };
beforeAll(async () => {
  member = await TestMember.start();
  const response = await send(member.url, '/openapi.json');
  expect(response.headers['content-type']).toBe('application/json');
  document = response.json as unknown as typeof document;
});
afterAll(() => member.stop());

function* walkObjects(value: unknown): Generator<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return;
  if (!Array.isArray(value)) yield value as Record<string, unknown>;
  for (const child of Object.values(value)) yield* walkObjects(child);
}

const listOperations = () =>
  Object.entries(document.paths).flatMap(([path, item]) =>
    ['get', 'head', 'put', 'post', 'delete']
      .filter((method) => method in item)
      .map((method) => ({ path, method, ...item[method]! })),
  );

describe('/openapi.json', () => {
  it('is valid OpenAPI 3.1: references resolve, and every operation is complete', () => {
    expect(document.openapi).toMatch(/^3\.1\.\d$/);
    expect(document.info).toMatchObject({ title: expect.any(String), version: expect.any(String) });
    let references = 0;
    for (const { $ref } of walkObjects(document)) {
      if (typeof $ref !== 'string') continue;
      references++;
      expect($ref).toMatch(/^#\/components\/schemas\//);
      const schemas = (document.components as { schemas: Json }).schemas;
      expect(Object.keys(schemas)).toContain($ref.slice('#/components/schemas/'.length));
    }
    expect(references).toBeGreaterThan(10);
    const ids = listOperations().flatMap(({ operationId }) => operationId ?? []);
    expect(new Set(ids).size).toBe(ids.length);
    for (const { path, method, parameters = [], responses } of listOperations()) {
      const where = `${method} ${path}`;
      expect(Object.keys(responses).length, where).toBeGreaterThan(0);
      for (const [status, { description }] of Object.entries(responses)) {
        expect(status, where).toMatch(/^(?:default|[1-5]\d\d)$/);
        expect(description, where).toBeTruthy();
      }
      for (const parameter of parameters) {
        expect(parameter, where).toMatchObject({ in: expect.stringMatching(/^(?:query|path|header)$/), schema: {} });
      }
      const named = parameters.map((each) => `${each.in} ${each.name}`);
      expect(new Set(named).size, where).toBe(named.length);
    }
    // Every name in braces is a path parameter.
    for (const [path, item] of Object.entries(document.paths)) {
      const inPath = ((item as unknown as Operation).parameters ?? []).filter((each) => each.in === 'path');
      expect(inPath.map(({ name }) => `{${name}}`)).toEqual(path.match(/\{\w+\}/g) ?? []);
    }
  });

  it('lists exactly the query parameters that each method accepts', () => {
    const uses: Record<string, RequestKind[]> = {
      get: ['read', 'list', 'children', 'history', 'watch'],
      head: ['read'],
      put: ['put'],
      delete: ['delete', 'delete-prefix'],
    };
    for (const [method, methodUses] of Object.entries(uses)) {
      const documented = document.paths['/kv/{key}']![method]!.parameters!.filter((each) => each.in === 'query');
      const expected = PARAMETERS.filter((each) => each.uses.some((use) => methodUses.includes(use)));
      expect(documented.map(({ name }) => name)).toEqual(expected.map(({ name }) => name));
    }
  });

  it('lists only routes that the server implements', async () => {
    for (const path of ['/health', '/livez', '/readyz', '/kv/']) expect(document.paths).toHaveProperty([path, 'get']);
    for (const path of Object.values(rpcs).flatMap(({ http }) => http))
      expect(document.paths).toHaveProperty([path, 'post']);
    for (const { path, method } of listOperations()) {
      const { status } = await send(member.url, path.replace('{format}', 'json').replace(/\{\w+\}/g, 'k'), {
        method: method === 'get' ? 'GET' : 'OPTIONS',
      });
      expect([404, 405].includes(status) && path !== '/kv/{key}', `${method} ${path}`).toBe(false);
    }
    const withoutGateway = buildOpenApiDocument({ gateway: false }) as unknown as typeof document;
    expect(Object.keys(withoutGateway.paths).filter((path) => path.startsWith('/v3/'))).toEqual([]);
  });

  it('has schemas that match the responses', async () => {
    const { schemas } = document.components as unknown as {
      schemas: Record<string, { properties: object; required: string[] }>;
    };
    const expectMatchesSchema = (name: string, response: object) => {
      const { properties, required } = schemas[name]!;
      expect(Object.keys(properties), name).toEqual(expect.arrayContaining(Object.keys(response)));
      expect(Object.keys(response), name).toEqual(expect.arrayContaining(required));
    };
    const fetchJson = async (path: string, method = 'GET', headers = {}) =>
      (await send(member.url, path, { method, headers })).json;
    expectMatchesSchema('Put', await fetchJson('/kv/d/k%ff?prev&ttl=500', 'PUT'));
    expectMatchesSchema('Put', await fetchJson('/kv/d/k', 'PUT'));
    const list = (await fetchJson('/kv/d?prefix&limit=1')) as { kvs: object[] };
    expectMatchesSchema('List', list);
    expectMatchesSchema('Pair', list.kvs[0]!);
    const children = (await fetchJson('/kv/?children')) as { children: object[] };
    expectMatchesSchema('Children', children);
    expectMatchesSchema('Child', children.children[0]!);
    expectMatchesSchema('Child', ((await fetchJson('/kv/d?children')) as { children: object[] }).children[1]!);
    const history = (await fetchJson('/kv/d/k?history')) as { changes: { author: object }[] };
    expectMatchesSchema('Changes', history);
    expectMatchesSchema('Author', history.changes[0]!.author);
    expectMatchesSchema('Error', await fetchJson('/kv/d/k', 'PUT', { 'If-None-Match': '*' }));
    expectMatchesSchema('Error', await fetchJson('/kv/none'));
    expectMatchesSchema('Deleted', await fetchJson('/kv/d/k?prev', 'DELETE'));
  });
});

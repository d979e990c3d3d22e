import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { findRolloutConflict } from '../../../confd/render/rollout-conflict.ts';
import type { Resource } from '../../../confd/resources/template-resource.ts';
import { TemplateCache } from '../../../confd/templates/template-cache.ts';
import { ALL_SERVICES } from '../../../model/holds/hold-records.ts';

const CONFLICT = 'max_parallel cannot be used with a template that lists services';

describe('a template that may list services', () => {
  let directory: string;
  let src: string;
  let cache: TemplateCache;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-conflict-'));
    src = join(directory, 't');
    cache = new TemplateCache(directory);
    await writeFile(join(directory, 'go'), '{{range "web" | service}}{{end}}');
    await writeFile(join(directory, 'partial.hbs'), '{{#service "web"}}{{/service}}');
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  async function load(text: string, fields = {}): Promise<Resource> {
    await writeFile(src, text);
    cache.invalidate(src);
    await cache.load(src);
    return { rollout: {}, templates: [{ src, ...fields }] } as unknown as Resource;
  }

  it.each([
    ['{{range service "web"}}{{end}}', true, true],
    ['{{range "web" | service}}{{end}}', true, true],
    ['{{range "}}" | service}}{{end}}', true, true],
    ['{{range $s :=service "web"}}{{end}}', true, true],
    ['{{range routes}}{{end}}', true, true],
    ['{{include "go"}}', true, true],
    ['{{> partial}}', true, true],
    ['{{range services}}{{end}}', true, false],
    ['{{#services}}{{/services}}', true, false],
    ['{{node.Node.Address}}{{range nodes}}{{end}}{{datacenters}}{{certificates}}', false, false],
    ['{{/* service "web" */}}{{getv "/routes" "no service "}}', false, false],
    ['{{#json (getv "/a")}}{{service}}{{#each routes}}{{/each}}{{/json}}', false, false],
  ])('%s: conflicts with max_parallel: %s, may list instances: %s', async (text, conflicts, listsInstances) => {
    const resource = await load(text);
    expect(findRolloutConflict(resource, cache)).toEqual(conflicts ? expect.stringContaining(CONFLICT) : undefined);
    expect(findRolloutConflict({ ...resource, rollout: undefined }, cache, ['web'])).toBeUndefined();
    expect(cache.mayCallService(src)).toBe(listsInstances);
  });

  it('conflicts if the last render read a service, but not if it only opened the catalog', async () => {
    const resource = await load('{{node.Node.Address}}');
    expect(findRolloutConflict(resource, cache, [ALL_SERVICES, 'web'])).toContain(CONFLICT);
    expect(findRolloutConflict(resource, cache, [ALL_SERVICES])).toBeUndefined();
  });

  it("conflicts if it receives a proxy's sites as data", async () => {
    expect(findRolloutConflict(await load('{{.Sites}}', { proxy: { name: 'nginx' } }), cache)).toContain(CONFLICT);
  });

  it('follows edits, except one that empties the file', async () => {
    await load('{{range routes}}{{end}}');
    await expect(load('')).rejects.toThrow('now empty');
    expect(cache.mayCallService(src)).toBe(true);
    expect(findRolloutConflict(await load('{{.A}}'), cache)).toBeUndefined();
    expect(cache.mayCallService(src)).toBe(false);
  });

  it.each([
    ['{{range service "web"}}', true],
    ['{{range "web" | service}}', true],
    ['{{range routes}}', true],
    ['{{include "go"}}{{end}}', true],
    ['{{range gets "/service/*"}}', false],
  ])('searches the text of the invalid template %s', async (text, expected) => {
    await expect(load(text)).rejects.toThrow();
    expect(cache.mayCallService(src)).toBe(expected);
  });
});

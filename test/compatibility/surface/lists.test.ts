import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findMissing, readLists, writeList } from './lists.ts';
import { parseFlags } from './observers/commands.ts';
import { parseMetrics } from './observers/listeners.ts';

const lists = readLists();
const released = [...lists.values()].flat();

it('accepts a surface that only adds entries', () => {
  expect(findMissing(lists, [...released, 'flag rosterctl put --new'])).toEqual([]);
});

it.each([
  'export rosterd connect',
  'type rosterd PutOptions',
  'member rosterd RosterClient.history()',
  'command rosterctl lease grant',
  'flag roster serve --data-dir VALUE',
  'route server PUT /kv/:',
  'route agent-api PUT /v1/agent/service/register',
  'metric server etcd_server_has_leader gauge',
  'metric renderer roster_confd_targets{state}',
])('reports the removal of %s', (removed) => {
  const surface = released.filter((entry) => entry !== removed);
  expect(findMissing(lists, surface).map((line) => line.split(': ')[1])).toEqual([removed]);
});

it.each([
  ['a renamed flag', parseFlags, '  --ttl <seconds>  expiry', '  --expiry <seconds>  expiry', '--ttl VALUE'],
  ['a lost short flag', parseFlags, '  -w, --watch  follow', '  --watch  follow', '-w'],
  ['a switch that needs a value', parseFlags, "  --console 'true'", "  --console 'on'", '--console'],
  ['a flag that is no longer accepted', parseFlags, '  --proxy --force', '  --proxy', '--force ?'],
  ['a changed metric type', parseMetrics, '# TYPE up gauge\nup 1', '# TYPE up counter\nup 1', 'up gauge'],
  ['a renamed label', parseMetrics, '# TYPE up gauge\nup{a="1"} 1', '# TYPE up gauge\nup{b="1"} 1', 'up{a}'],
])('reports %s', (_change, parse, before, after, entry) => {
  expect(findMissing(new Map([['1.0.0', parse(before)]]), parse(after))).toEqual([`1.0.0: ${entry}`]);
});

it('accepts reworded help, and a description for a flag that was only listed', () => {
  const before = parseFlags('  --ttl <seconds>  expiry\n  --proxy --force');
  const after = parseFlags("  --ttl SECONDS  time to live\n  --proxy 'off'\n  --force 'false'");
  expect(findMissing(new Map([['1.0.0', before]]), after)).toEqual([]);
});

it('records only what a version adds, also when it is recorded again', () => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-lists-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeList('1.0.0', ['b', 'a', 'a'], directory);
  writeList('1.1.0', ['a', 'b', 'c'], directory);
  writeList('1.1.0', ['a', 'b', 'c'], directory);
  expect(Object.fromEntries(readLists(directory))).toEqual({ '1.0.0': ['a', 'b'], '1.1.0': ['c'] });
});

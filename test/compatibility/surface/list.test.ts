import { expect, it } from 'vitest';
import { findMissing, readList } from './list.ts';
import { parseFlags } from './observers/commands.ts';
import { parseMetrics } from './observers/listeners.ts';

const released = readList().entries;

it('accepts a surface that only adds entries', () => {
  expect(findMissing(released, [...released, 'flag rosterctl put --new'])).toEqual([]);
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
  expect(findMissing(released, surface)).toEqual([removed]);
});

it.each([
  ['a renamed flag', parseFlags, '  --ttl <seconds>  expiry', '  --expiry <seconds>  expiry', '--ttl VALUE'],
  ['a lost short flag', parseFlags, '  -w, --watch  follow', '  --watch  follow', '-w'],
  ['a switch that needs a value', parseFlags, "  --console 'true'", "  --console 'on'", '--console'],
  ['a flag that is no longer accepted', parseFlags, '  --proxy --force', '  --proxy', '--force ?'],
  ['a changed metric type', parseMetrics, '# TYPE up gauge\nup 1', '# TYPE up counter\nup 1', 'up gauge'],
  ['a renamed label', parseMetrics, '# TYPE up gauge\nup{a="1"} 1', '# TYPE up gauge\nup{b="1"} 1', 'up{a}'],
])('reports %s', (_change, parse, before, after, entry) => {
  expect(findMissing(parse(before), parse(after))).toEqual([entry]);
});

it('accepts reworded help, and a description for a flag that was only listed', () => {
  const before = parseFlags('  --ttl <seconds>  expiry\n  --proxy --force');
  const after = parseFlags("  --ttl SECONDS  time to live\n  --proxy 'off'\n  --force 'false'");
  expect(findMissing(before, after)).toEqual([]);
});

import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { HEALTH_FIELDS } from '../../../../registrator/serve/consul/filter/fields.ts';
import { compileFilter } from '../../../../registrator/serve/consul/filter/filter.ts';
import { COMPARISONS_MAX, DEPTH_MAX, FILTER_CHARS_MAX } from '../../../../registrator/serve/consul/filter/syntax.ts';

/** Responses recorded from Consul 1.7.3 for the two services below: the matching IDs, or an error. */
const recordedResponses = JSON.parse(readFileSync(new URL('filters.json', import.meta.url), 'utf8'));

/** Filters whose results differ from the recording, each with the reason. */
const differences = {
  // Matches newer Consul versions, where a missing key matches nothing.
  'Service.Meta.nope matches x': [],
  // The error details come from a different regex engine.
  'Service.ID matches "("':
    'Failed to compile regular expression "(": error parsing regexp: the pattern is not a valid regular expression',
  // Only the first of Consul's two errors is reported.
  'Service.Tags["a': '1:16 (15): rule "string": Unterminated string literal',
};

const node = { Node: 'h1', Datacenter: 'dc1', Meta: { segment: '' }, TaggedAddresses: { lan: '127.0.0.1' } };
const check = (Status: string) => ({ Status, Type: 'ttl', ServiceTags: ['v1'] });
const entries = [
  {
    Node: node,
    Service: {
      ID: 'web1',
      Port: 80,
      Address: '10.0.0.7',
      Tags: ['v1', 'blue'],
      Weights: { Passing: 1 },
      Meta: { zone: 'eu', v: '1', 'any-key': 'x' },
      TaggedAddresses: { wan: { Address: '10.0.0.7', Port: 80 } },
    },
    Checks: [check('passing'), check('passing')],
  },
  {
    Node: node,
    Service: {
      ID: 'web2',
      Port: 81,
      Address: '10.0.0.8',
      Tags: ['v1'],
      Weights: { Passing: 1 },
      Meta: null,
      TaggedAddresses: { lan: { Address: '10.1.1.1', Port: 81 } },
    },
    Checks: [check('passing'), check('critical')],
  },
];

function applyFilter(filter: string, candidates: { Service: { ID: string } }[] = entries): string | string[] {
  try {
    return compileFilter(filter, HEALTH_FIELDS)(candidates).map(({ Service }) => Service.ID);
  } catch (error) {
    return (error as Error).message;
  }
}

describe('Consul API filters', () => {
  it("match Consul's results and error messages", () => {
    const filters = Object.keys(recordedResponses);
    expect(Object.fromEntries(filters.map((filter) => [filter, applyFilter(filter)]))).toEqual({
      ...recordedResponses,
      ...differences,
    });
  });

  it('are limited in comparisons, depth and length', () => {
    const chained = (count: number) => Array.from({ length: count }, () => 'Node.Node == h1').join(' and ');
    const nested = (depth: number) => `${'('.repeat(depth)}Node.Node == h1${')'.repeat(depth)}`;
    expect(applyFilter(chained(COMPARISONS_MAX))).toHaveLength(2);
    expect(applyFilter(chained(COMPARISONS_MAX + 1))).toBe(`filters are limited to ${COMPARISONS_MAX} comparisons`);
    expect(applyFilter(nested(DEPTH_MAX - 1))).toHaveLength(2);
    expect(applyFilter(nested(DEPTH_MAX))).toContain(`limited to ${DEPTH_MAX} levels`);
    expect(applyFilter('('.repeat(FILTER_CHARS_MAX))).toContain('levels');
    expect(applyFilter(' '.repeat(FILTER_CHARS_MAX + 1))).toContain(`limited to ${FILTER_CHARS_MAX} characters`);
  });

  it('share one timeout across all patterns in an expression', () => {
    const slow = [{ Service: { ID: `${'a'.repeat(50)}!` } }];
    const patterns = Array.from({ length: 50 }, () => 'Service.ID matches "^(a+)+$"').join(' or ');
    expect(applyFilter(patterns, slow)).toContain('timed out after');
  });
});

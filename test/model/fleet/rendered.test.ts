import { describe, expect, it } from 'vitest';
import { EMPTY_DIGEST } from '../../../model/fleet/named-services.ts';
import { computeRenderedState } from '../../../model/fleet/rendered.ts';
import { type PublishedTemplate, parsePublishedTemplate } from '../../../model/renderer-report.ts';
import { type InstanceRecord, parseInstanceRecord } from '../../../model/services/layout.ts';
import { digestInstances } from '../../../model/services/list-digest.ts';

const record = (id: string, value: string) => parseInstanceRecord(`web/${id}`, value) as InstanceRecord;
const a = record('a', '10.0.0.1:80');
const b = record('b', '10.0.0.2:80');
const drainedRecord = record('b', '{"ip":"10.0.0.2","port":80,"state":"draining"}');
const digest = (...records: InstanceRecord[]) => digestInstances(records.map(({ instance }) => instance));
const report = (fields: Partial<PublishedTemplate>): PublishedTemplate => {
  return { resource: 'lb.toml', prefixes: [], state: 'ok', reloads: 0, ...fields };
};

describe('computeRenderedState', () => {
  it('compares only the layouts that the file reads, in any order', () => {
    const file = report({ services: { web: { address: digest(a, b) } } });
    expect(computeRenderedState(file, 'web', [b, drainedRecord, a]).state).toBe('applied');
    expect(computeRenderedState(file, 'web', [a]).state).toBe('pending');
    expect(computeRenderedState(file, 'constructor', []).state).toBe('unused');
    const merged = report({ services: { web: { address: digest(a), json: digest() } } });
    expect(computeRenderedState(merged, 'web', [a, drainedRecord]).state).toBe('pending');
  });

  it('reports an error only if it prevents the instance list from being applied', () => {
    const file = report({ state: 'failed', error: 'check: exit 1', services: { web: { address: digest(a) } } });
    expect(computeRenderedState(file, 'web', [a])).toEqual({ state: 'applied' });
    expect(computeRenderedState(file, 'web', [a, b])).toEqual({ state: 'failed', reason: 'check: exit 1' });
  });

  it('waits for a delayed instance, except to confirm a change to another one', () => {
    const file = report({ services: { web: { address: digest(a), delayed: ['b'] } } });
    expect(computeRenderedState(file, 'web', [a, b])).toEqual({
      state: 'pending',
      reason: expect.stringMatching(/delayed.*: b$/),
    });
    expect(computeRenderedState(file, 'web', [a, b], ['b']).state).toBe('pending');
    expect(computeRenderedState(file, 'web', [a, b], ['c']).state).toBe('applied');
    expect(computeRenderedState(file, 'web', [b], ['a']).state).toBe('pending');
  });

  it('does not count a held instance as removed', () => {
    const file = report({ services: { web: { address: digest(a), held: ['b'] } } });
    expect(computeRenderedState(file, 'web', [a])).toEqual({
      state: 'pending',
      reason: expect.stringMatching(/held.*: b$/),
    });
    expect(computeRenderedState(file, 'web', [a], ['b']).state).toBe('pending');
    expect(computeRenderedState(file, 'web', [a], ['c']).state).toBe('applied');
    const truncated = report({ services: { web: { address: digest(a), held: ['b'], heldTruncated: true } } });
    expect(computeRenderedState(truncated, 'web', [a], ['c']).state).toBe('pending');
  });

  it('treats an unlisted service as empty if the file lists all services, unless the report is truncated', () => {
    const all = report({ services: {}, otherServices: { address: digest() } });
    expect(computeRenderedState(all, 'web', []).state).toBe('applied');
    expect(computeRenderedState(all, 'web', [a]).state).toBe('pending');
    expect(computeRenderedState({ ...all, servicesTruncated: true }, 'web', []).state).toBe('pending');
  });

  it('attributes a template that has only failed to the services that it may read', () => {
    const failed = report({ state: 'failed', error: 'render: no', prefixes: ['/services'], reads: ['/services/web/'] });
    expect(computeRenderedState(failed, 'web', [])).toEqual({ state: 'failed', reason: 'render: no' });
    expect(computeRenderedState(failed, 'web-admin', []).state).toBe('unused');
  });

  it('rejects reports with malformed lists', () => {
    const read = (services: unknown) => parsePublishedTemplate(JSON.stringify({ ...report({}), services }));
    expect(read({ web: { address: '' } })).toBeDefined();
    for (const web of [null, { json: 1 }, { held: 'a' }, { held: null }]) expect(read({ web })).toBeUndefined();
  });
});

it('EMPTY_DIGEST matches the digest of an empty list', () => {
  expect(digestInstances([])).toBe(EMPTY_DIGEST);
});

import { describe, expect, it } from 'vitest';
import { rosterError } from '../../../../core/errors.ts';
import { PENDING_REQUESTS_HIGH_WATER_MARK, RequestGate } from '../../../../lib/grpc/call/request-gate.ts';
import type { CheckCallback } from '../../../../lib/grpc/call/service.ts';
import { CheckedStream, PENDING_CHECKS_MAX } from '../../../../server/api/rpc/checked-stream.ts';
import { Stream } from './harness.ts';

function open(requests?: RequestGate) {
  const seen: unknown[] = [];
  const checks: CheckCallback[] = [];
  const responder = new Stream();
  const stream = new CheckedStream(responder, (_request, done) => void checks.push(done), requests).begin({
    message: (request) => void seen.push(request),
    halfClose: () => void seen.push('half closed'),
    cancel: () => void seen.push('cancelled'),
  });
  return { seen, checks, responder, stream };
}

describe('a checked stream', () => {
  it('delivers messages in order regardless of how long a check takes', () => {
    const { seen, checks, stream } = open();
    for (const i of [1, 2]) stream.message({ i });
    stream.halfClose();
    expect({ seen, checksCount: checks.length }).toEqual({ seen: [], checksCount: 1 });
    checks[0]!(undefined);
    expect({ seen, checksCount: checks.length }).toEqual({ seen: [{ i: 1 }], checksCount: 2 });
    checks[1]!(undefined);
    expect(seen).toEqual([{ i: 1 }, { i: 2 }, 'half closed']);
  });

  it('closes in both directions when a message is rejected', () => {
    const { seen, checks, responder, stream } = open();
    for (const i of [1, 2]) stream.message({ i });
    checks[0]!(rosterError('PermissionDenied'));
    stream.message({ i: 3 });
    stream.halfClose();
    expect({ seen, ended: responder.ended, checksCount: checks.length }).toEqual({
      seen: ['cancelled'],
      ended: 'PermissionDenied',
      checksCount: 1,
    });
  });

  it('ignores a check that completes after the stream has ended', () => {
    const { seen, checks, responder, stream } = open();
    stream.message({ i: 1 });
    stream.end();
    checks[0]!(rosterError('PermissionDenied'));
    expect({ seen, ended: responder.ended }).toEqual({ seen: [], ended: 'ok' });
    const other = open();
    other.stream.message({ i: 1 });
    other.stream.cancel();
    other.checks[0]!(undefined);
    expect({ seen: other.seen, ended: other.responder.ended }).toEqual({ seen: ['cancelled'], ended: undefined });
  });

  it('pauses the client when many messages are queued and resumes once half are checked', () => {
    const requests = new RequestGate();
    let opened = 0;
    requests.onOpen = () => opened++;
    const { checks, stream } = open(requests);
    // The first message is being checked, and the rest are queued behind it.
    for (let i = 0; i < PENDING_REQUESTS_HIGH_WATER_MARK; i++) stream.message({ i });
    expect(requests.open).toBe(true);
    stream.message({});
    expect(requests.open).toBe(false);
    for (let i = 0; i < PENDING_REQUESTS_HIGH_WATER_MARK / 2; i++) checks[i]!(undefined);
    expect({ open: requests.open, opened }).toEqual({ open: false, opened: 0 });
    checks.at(-1)!(undefined);
    expect({ open: requests.open, opened }).toEqual({ open: true, opened: 1 });
  });

  it('fails when too many messages are queued', () => {
    const { responder, stream } = open();
    for (let i = 0; i <= PENDING_CHECKS_MAX; i++) stream.message({ i });
    expect(responder.ended).toBeUndefined();
    stream.message({ i: -1 });
    expect(responder.ended).toBe('Other');
  });
});

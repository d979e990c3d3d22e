import { describe, expect, it } from 'vitest';
import { GrpcStatus, otherError } from '../../../../core/errors.ts';
import { RequestGate } from '../../../../lib/grpc/call/request-gate.ts';
import type { StreamMethod } from '../../../../lib/grpc/call/service.ts';
import { LineResponder } from '../../../../server/api/gateway/line-responder.ts';
import { BODY_BYTES_MAX, BODY_CHUNKS_MAX } from '../../../../server/api/http/streaming-body.ts';
import { METHODS } from '../security/member.ts';

const SNAPSHOT = METHODS.get('/etcdserverpb.Maintenance/Snapshot') as StreamMethod;

function createFixture(): { answer: LineResponder; response: () => Response } {
  let response: Response | undefined;
  const lineResponse = new LineResponder(SNAPSHOT, new RequestGate(), (settled) => {
    response = settled;
  });
  return { answer: lineResponse, response: () => response! };
}

describe('LineResponder', () => {
  it('applies backpressure at the line limit and drains once lines are read', async () => {
    const { answer: lines, response } = createFixture();
    let drained = 0;
    lines.onDrain = () => drained++;
    for (let i = 1; i < BODY_CHUNKS_MAX; i++) expect(lines.send({ remaining_bytes: i }), `line ${i}`).toBe(true);
    expect(lines.send({ remaining_bytes: BODY_CHUNKS_MAX })).toBe(false);
    expect(drained).toBe(0);
    const reader = response().body!.getReader();
    const { value } = await reader.read();
    expect(Buffer.from(value!).toString()).toBe('{"result":{"remaining_bytes":"1"}}\n');
    await expect.poll(() => drained).toBe(1);
    // The line for which send() returned false is still delivered.
    lines.end();
    let read = 1;
    for (let next = await reader.read(); !next.done; next = await reader.read()) read++;
    expect(read).toBe(BODY_CHUNKS_MAX);
  });

  it('accepts a single line larger than its limit', () => {
    const { answer: lines } = createFixture();
    expect(lines.send({ blob: new Uint8Array(BODY_BYTES_MAX) })).toBe(false);
  });

  it('reports an error as the status before the first line, and as a line after it', async () => {
    const error = otherError(GrpcStatus.PERMISSION_DENIED, 'no');
    const body = { error: { code: 7, message: 'no', grpc_code: 7, http_code: 403, http_status: 'Forbidden' } };
    const before = createFixture();
    before.answer.end(error);
    expect({ status: before.response().status, response: await before.response().json() }).toEqual({
      status: 403,
      response: body,
    });
    const after = createFixture();
    after.answer.send({ remaining_bytes: 1 });
    after.answer.end(error);
    after.answer.send({ remaining_bytes: 2 });
    expect(after.response().status).toBe(200);
    expect((await after.response().text()).split('\n')).toEqual([
      '{"result":{"remaining_bytes":"1"}}',
      JSON.stringify(body),
      '',
    ]);
  });

  it('cancels the call once when the reader disconnects', async () => {
    const { answer: lines, response } = createFixture();
    let cancels = 0;
    lines.onCancel = () => cancels++;
    lines.send({ remaining_bytes: 1 });
    await response().body!.cancel();
    lines.handleDisconnect();
    lines.end();
    expect(cancels).toBe(1);
  });
});

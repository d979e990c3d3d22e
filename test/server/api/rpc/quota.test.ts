import pino from 'pino';
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import type { CallContext } from '../../../../lib/grpc/call/service.ts';
import { createKvMethods } from '../../../../server/api/rpc/kv.ts';
import { withQuota } from '../../../../server/api/rpc/quota.ts';
import { DEFAULT_QUOTA_BYTES, Quota, type QuotaOptions } from '../../../../server/member/maintenance/quota.ts';
import { RpcHarness } from './harness.ts';

const { NOSPACE } = m.AlarmType.values;
const KV = '/etcdserverpb.KV';

function createQuota(r: RpcHarness, bytesMax: number, manualDisarm = false, disk?: QuotaOptions['disk']) {
  const lines: string[] = [];
  const log = pino({}, { write: (line: string) => void lines.push(line) });
  const { machine, node } = r.context;
  const quota = new Quota({
    bytesMax,
    manualDisarm,
    memberId: 1n,
    machine,
    node,
    log,
    ...(disk === undefined ? {} : { disk }),
  });
  const check = () => {
    quota.tick();
    r.settle();
  };
  return { quota, look: check, lines, alarms: () => machine.alarms.list() };
}

const fillStore = (r: RpcHarness, pairs: number) => {
  for (let i = 0; i < pairs; i++) r.ok(`${KV}/Put`, { key: `k${i}`, value: Buffer.alloc(1000) });
};
const clearStore = (r: RpcHarness) => {
  r.ok(`${KV}/DeleteRange`, { key: 'k', range_end: 'l' });
  r.ok(`${KV}/Compact`, { revision: r.context.machine.store.revision });
};

describe('Quota', () => {
  it('raises NOSPACE when exhausted and clears the alarm once space is freed', () => {
    const r = new RpcHarness();
    const { look, alarms, lines } = createQuota(r, 20_000);
    look();
    fillStore(r, 15);
    look();
    expect(alarms()).toEqual([]);
    fillStore(r, 25);
    look();
    expect(alarms()).toEqual([{ memberID: 1n, alarm: NOSPACE }]);
    expect(r.code(`${KV}/Put`, { key: 'x' })).toBe('NoSpace');
    look();
    expect(r.ok<m.StatusResponse>('/etcdserverpb.Maintenance/Status').errors).toEqual(['memberID:1 alarm:NOSPACE']);
    clearStore(r);
    look();
    expect(alarms()).toEqual([]);
    expect(r.code(`${KV}/Put`, { key: 'x' })).toBe('ok');
    const text = lines.join('');
    for (const message of ['NOSPACE: the storage quota is exhausted', 'cleared the NOSPACE alarm'])
      expect(text).toContain(message);
  });

  it('keeps the alarm until usage is well below the limit', () => {
    const r = new RpcHarness();
    const { look, alarms } = createQuota(r, 20_000);
    fillStore(r, 20);
    look();
    expect(alarms()).toHaveLength(1);
    r.ok(`${KV}/DeleteRange`, { key: 'k0' });
    r.ok(`${KV}/Compact`, { revision: r.context.machine.store.revision });
    expect(r.context.machine.usedBytes).toBeLessThan(20_000);
    look();
    expect(alarms()).toHaveLength(1);
  });

  it('keeps an alarm raised by a rejected write just below the limit', () => {
    const r = new RpcHarness();
    const { quota, look, alarms } = createQuota(r, 20_000);
    fillStore(r, 18);
    const remainingBytes = 20_000 - r.context.machine.usedBytes;
    expect(quota.usedPart).toBeGreaterThan(0.9);
    expect(quota.fits(remainingBytes)).toBe(false);
    quota.raise(() => {});
    r.settle();
    expect(alarms()).toHaveLength(1);
    look();
    expect(alarms()).toHaveLength(1);
  });

  it('requires a manual disarm when configured to, as etcd does', () => {
    const r = new RpcHarness();
    const { look, alarms } = createQuota(r, 20_000, true);
    fillStore(r, 25);
    look();
    clearStore(r);
    look();
    expect(alarms()).toHaveLength(1);
    const disarm = { action: m.AlarmAction.values.DEACTIVATE, memberID: 1n, alarm: NOSPACE };
    expect(r.ok<m.AlarmResponse>('/etcdserverpb.Maintenance/Alarm', disarm).alarms).toHaveLength(1);
    look();
    expect(alarms()).toEqual([]);
  });

  it('never clears a manually raised alarm', () => {
    const r = new RpcHarness();
    const { look, alarms } = createQuota(r, 20_000);
    const activate = { action: m.AlarmAction.values.ACTIVATE, memberID: 1n, alarm: NOSPACE };
    r.ok('/etcdserverpb.Maintenance/Alarm', activate);
    look();
    expect(alarms()).toHaveLength(1);
    const list = { action: m.AlarmAction.values.GET };
    expect(r.ok<m.AlarmResponse>('/etcdserverpb.Maintenance/Alarm', list)).toEqual({
      header: { cluster_id: 77n, member_id: 1n, revision: 1, raft_term: r.node.term },
      alarms: [{ memberID: 1n, alarm: NOSPACE }],
    });
    expect(r.ok<m.AlarmResponse>('/etcdserverpb.Maintenance/Alarm', { ...list, alarm: 2 }).alarms).toEqual([]);
  });

  it('defaults to 2 GiB and is unlimited when negative', () => {
    const r = new RpcHarness();
    expect(createQuota(r, 0).quota.bytesMax).toBe(DEFAULT_QUOTA_BYTES);
    const unlimited = createQuota(r, -1);
    expect(unlimited.quota.fits(Number.MAX_SAFE_INTEGER)).toBe(true);
    expect(unlimited.quota.usedPart).toBe(0);
  });

  it("raises NOSPACE while the only member's disk is full, regardless of quota usage", () => {
    const r = new RpcHarness();
    const disk = { isFull: false, fits: () => !disk.isFull };
    const { quota, look, alarms } = createQuota(r, 20_000, false, disk);
    fillStore(r, 18);
    expect(quota.usedPart).toBeGreaterThan(0.9);
    expect(quota.fits(1)).toBe(true);
    disk.isFull = true;
    expect(quota.fits(1)).toBe(false);
    look();
    look();
    expect(alarms()).toEqual([{ memberID: 1n, alarm: NOSPACE }]);
    look();
    expect(alarms()).toHaveLength(1);
    disk.isFull = false;
    look();
    expect(alarms()).toEqual([]);
  });

  it('warns once at 80 percent and once at 90 percent', () => {
    const r = new RpcHarness();
    const { look, lines } = createQuota(r, 20_000);
    for (let i = 0; i < 18; i++) {
      r.ok(`${KV}/Put`, { key: `k${i}`, value: Buffer.alloc(1000) });
      look();
    }
    const warnings = lines
      .map((line) => JSON.parse(line).msg as string)
      .filter((msg) => msg.includes('quota is in use'));
    expect(warnings).toHaveLength(2);
  });
});

describe('withQuota()', () => {
  const call: CallContext = { metadata: () => undefined, remote: '', cancelled: false, onCancel: () => {} };

  it('rejects writes that exceed the quota and raises the alarm, but allows reads and deletes', () => {
    const r = new RpcHarness();
    const { quota, alarms } = createQuota(r, 20_000);
    const context = { ...r.context, quota };
    const methods = new Map(withQuota(context, createKvMethods(context)).map((method) => [method.path, method]));
    const run = (name: string, request: object): string => {
      const method = methods.get(`${KV}/${name}`)!;
      if (method.kind !== 'unary') throw new Error('a stream');
      let result: object | undefined;
      method.handle(call, { ...createDefaultMessage(method.request), ...request }, (response: object) => {
        result = response;
      });
      r.settle();
      return result instanceof RosterError ? result.code : result === undefined ? 'waits' : 'ok';
    };
    fillStore(r, 18);
    const { usedBytes } = r.context.machine;
    const room = 20_000 - usedBytes - 256 - 1;
    expect(run('Put', { key: 'x', value: Buffer.alloc(room) })).toBe('NoSpace');
    expect(alarms()).toEqual([{ memberID: 1n, alarm: NOSPACE }]);
    const puts = {
      success: [{ request_put: { ...createDefaultMessage(m.PutRequest), key: 'x', value: Buffer.alloc(3000) } }],
    };
    expect(run('Txn', puts)).toBe('NoSpace');
    expect(
      run('Txn', { success: [{ request_delete_range: { ...createDefaultMessage(m.DeleteRangeRequest), key: 'k1' } }] }),
    ).toBe('ok');
    expect(run('DeleteRange', { key: 'k2' })).toBe('ok');
    expect(run('Range', { key: 'k2' })).toBe('ok');
    clearStore(r);
    quota.tick();
    r.settle();
    expect(run('Put', { key: 'x', value: Buffer.alloc(room) })).toBe('ok');
  });
});

import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../core/errors.ts';
import * as m from '../../../core/wire/messages.ts';
import { compare, del, get, Harness, put, toResultCode, txnRequest } from './harness.ts';

const { GET, ACTIVATE, DEACTIVATE } = m.AlarmAction.values;
const { NONE, NOSPACE, CORRUPT } = m.AlarmType.values;

function applyAlarm(h: Harness, action: number, memberID: bigint, type: number, automatic = false): m.AlarmMember[] {
  const response = h.apply({ alarm: { action, memberID, alarm: type, automatic } });
  if (response instanceof RosterError) throw response;
  return (response as m.AlarmResponse).alarms;
}

describe('alarms', () => {
  it('can be raised and cleared idempotently, and are listed in member order', () => {
    const h = new Harness();
    expect(applyAlarm(h, ACTIVATE, 9n, NOSPACE)).toEqual([{ memberID: 9n, alarm: NOSPACE }]);
    expect(applyAlarm(h, ACTIVATE, 9n, NOSPACE)).toEqual([{ memberID: 9n, alarm: NOSPACE }]);
    expect(applyAlarm(h, ACTIVATE, 2n ** 64n - 1n, CORRUPT)).toHaveLength(1);
    expect(applyAlarm(h, ACTIVATE, 1n, CORRUPT)).toHaveLength(1);
    expect(applyAlarm(h, ACTIVATE, 1n, NONE)).toEqual([]);
    expect(applyAlarm(h, GET, 0n, NONE)).toEqual([]);
    const { alarms } = h.machine;
    expect(alarms.list().map(({ memberID, alarm: type }) => [memberID, type])).toEqual([
      [1n, CORRUPT],
      [9n, NOSPACE],
      [2n ** 64n - 1n, CORRUPT],
    ]);
    expect(alarms.list(NOSPACE)).toEqual([{ memberID: 9n, alarm: NOSPACE }]);
    expect(applyAlarm(h, DEACTIVATE, 9n, CORRUPT)).toEqual([]);
    expect(applyAlarm(h, DEACTIVATE, 9n, NOSPACE)).toEqual([{ memberID: 9n, alarm: NOSPACE }]);
    expect(applyAlarm(h, DEACTIVATE, 9n, NOSPACE)).toEqual([]);
    expect(alarms.list(NOSPACE)).toEqual([]);
  });

  it('survive a restart and are included in snapshots', () => {
    const h = new Harness();
    applyAlarm(h, ACTIVATE, 9n, NOSPACE, true);
    applyAlarm(h, ACTIVATE, 7n, NOSPACE);
    h.commit();
    const expected = h.machine.alarms.list();
    const next = h.reopen();
    expect(next.machine.alarms.list()).toEqual(expected);
    expect([next.machine.alarms.find(9n, NOSPACE), next.machine.alarms.find(7n, NOSPACE)]).toMatchObject([
      { automatic: true },
      { automatic: false },
    ]);
    expect(toResultCode(next.put('k', 'v'))).toBe('NoSpace');
    const other = new Harness();
    other.installFrom(h);
    expect(other.machine.alarms.list()).toEqual(expected);
    expect(toResultCode(other.put('k', 'v'))).toBe('NoSpace');
  });

  it('are cleared automatically only if they were raised automatically', () => {
    const h = new Harness();
    applyAlarm(h, ACTIVATE, 9n, NOSPACE, true);
    expect(applyAlarm(h, DEACTIVATE, 9n, NOSPACE, true)).toHaveLength(1);
    applyAlarm(h, ACTIVATE, 9n, NOSPACE);
    applyAlarm(h, ACTIVATE, 9n, NOSPACE, true);
    expect(applyAlarm(h, DEACTIVATE, 9n, NOSPACE, true)).toEqual([]);
    expect(applyAlarm(h, DEACTIVATE, 9n, NOSPACE)).toHaveLength(1);
    applyAlarm(h, ACTIVATE, 9n, NOSPACE, true);
    applyAlarm(h, ACTIVATE, 9n, NOSPACE);
    expect(applyAlarm(h, DEACTIVATE, 9n, NOSPACE, true)).toEqual([]);
  });

  it('reject requests that grow the store under NOSPACE, but allow requests that shrink it', () => {
    const h = new Harness();
    h.grant(5n);
    h.put('k', 'v', { lease: 5n });
    h.put('l', 'v');
    applyAlarm(h, ACTIVATE, 1n, NOSPACE);
    expect(toResultCode(h.put('k', 'w'))).toBe('NoSpace');
    expect(toResultCode(h.grant(6n))).toBe('NoSpace');
    expect(toResultCode(h.txn({ success: [del('l')], failure: [put('x')] }))).toBe('NoSpace');
    expect(toResultCode(h.txn({ success: [{ request_txn: txnRequest({ failure: [put('x')] }) }] }))).toBe('NoSpace');
    expect(toResultCode(h.txn({ success: [get('k')], failure: [del('k')], compare: [compare({ key: 'k' })] }))).toBe(
      'ok',
    );
    expect(toResultCode(h.get('l'))).toBe('ok');
    expect(h.del('l').deleted).toBe(1);
    expect(toResultCode(h.compact(2))).toBe('ok');
    expect(toResultCode(h.revoke(5n))).toBe('ok');
    applyAlarm(h, DEACTIVATE, 1n, NOSPACE);
    expect(toResultCode(h.put('k', 'w'))).toBe('ok');
  });

  it('reject all key and lease changes under CORRUPT', () => {
    const h = new Harness();
    h.grant(5n);
    h.put('k', 'v', { lease: 5n });
    applyAlarm(h, ACTIVATE, 1n, CORRUPT);
    applyAlarm(h, ACTIVATE, 1n, NOSPACE);
    const rejected = [
      h.put('k', 'w'),
      h.del('k'),
      h.txn({ success: [del('k')] }),
      h.compact(2),
      h.grant(6n),
      h.revoke(5n),
    ];
    expect(rejected.map(toResultCode)).toEqual(Array(6).fill('Corrupt'));
    expect(toResultCode(h.get('k'))).toBe('ok');
    expect(h.dump()).toEqual({ k: 'v' });
    applyAlarm(h, DEACTIVATE, 1n, CORRUPT);
    expect(toResultCode(h.put('k', 'w'))).toBe('NoSpace');
  });

  it('prevent startup if an alarm record is corrupt', () => {
    const h = new Harness();
    h.backend.put('alarm', 'too short', Buffer.from([8, 1, 16, 1]));
    h.commit();
    expect(() => h.reopen()).toThrow('corrupt alarm record');
  });
});

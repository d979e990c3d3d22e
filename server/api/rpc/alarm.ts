/**
 * etcdserverpb.Maintenance/Alarm: raises and clears alarms through the log, and lists them after a ReadIndex. As in
 * etcd, GET ignores `memberID` and lists the alarms of all members.
 */
import { rpcs } from '../../../core/rpc/table.ts';
import * as m from '../../../core/wire/messages.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { afterReadIndex, proposeRequest, type RpcContext } from './context.ts';

export function createAlarmMethod(context: RpcContext): Method {
  const { machine } = context;
  return unary(rpcs.alarm, (call, request, done) => {
    const { action, memberID, alarm } = request;
    const { ACTIVATE, DEACTIVATE } = m.AlarmAction.values;
    if (action === ACTIVATE || action === DEACTIVATE) {
      proposeRequest(context, call, { alarm: { action, memberID, alarm, automatic: false } }, done);
      return;
    }
    const list = (): m.AlarmResponse => ({
      header: { cluster_id: 0n, member_id: 0n, revision: machine.store.revision, raft_term: 0 },
      alarms: machine.alarms.list(alarm),
    });
    afterReadIndex(context, call, request, false, list, done);
  });
}

/** Formats an alarm as protobuf text, for Status. */
export function formatAlarm({ memberID, alarm }: m.AlarmMember): string {
  const name = Object.entries(m.AlarmType.values).find(([, number]) => number === alarm)?.[0] ?? String(alarm);
  return `memberID:${memberID} alarm:${name}`;
}

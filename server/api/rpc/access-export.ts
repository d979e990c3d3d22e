/** roster.Credentials/AccessExport: lets `rosterctl backup --archive` follow users, roles and credentials. */
import { randomUUID } from 'node:crypto';
import { scanAccessRows } from '../../../core/auth/access-rows.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { AccessRow } from '../../../core/wire/credentials.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { createResponseHeader, type RpcContext } from './context.ts';

/** A page ends with the row that reaches this size. */
export const ACCESS_PAGE_BYTES = 256 * 1024;

export function createAccessExportMethod(context: RpcContext): Method {
  const runId = randomUUID();
  return unary(rpcs.accessExport, (_call, { cursor, known_version }, done) => {
    const { auth, backend, store } = context.machine;
    const version = `${runId}/${auth.enabled}/${auth.revision}/${auth.credentials.changeCount}`;
    const rows: AccessRow[] = [];
    let next = '';
    let bytes = 0;
    if (version !== known_version) {
      scanAccessRows(backend, cursor, (name, value) => {
        if (bytes >= ACCESS_PAGE_BYTES) next = name;
        else rows.push({ name, value: Buffer.from(value) });
        bytes += name.length + value.length;
        return next === '';
      });
    }
    done({ header: createResponseHeader(context, store.revision), version, rows, next });
  });
}

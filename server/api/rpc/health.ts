/**
 * grpc.health.v1.Health: reports only overall server health (service ""), which is SERVING whenever the server can
 * respond.
 */

import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import * as m from '../../../core/wire/messages.ts';
import { type Method, stream, unary } from '../../../lib/grpc/call/service.ts';

const { SERVING, SERVICE_UNKNOWN } = m.ServingStatus.values;

export function createHealthMethods(): Method[] {
  const check = unary(rpcs.healthCheck, (_call, request, done) =>
    done(request.service === '' ? { status: SERVING } : otherError(GrpcStatus.NOT_FOUND, 'unknown service')),
  );
  const watch = stream(rpcs.healthWatch, (_call, responder) => ({
    // The status never changes, so one message suffices. The stream stays open until the client closes it.
    message: (request) => void responder.send({ status: request.service === '' ? SERVING : SERVICE_UNKNOWN }),
    halfClose: () => {},
    cancel: () => {},
  }));
  const list = unary(rpcs.healthList, (_call, _request, done) =>
    done({ statuses: [{ key: '', value: { status: SERVING } }] }),
  );
  return [check, list, watch];
}

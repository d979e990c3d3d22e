import type { ClientRpc } from '../../core/rpc/rpc.ts';
import type { ResponseHeader } from '../../core/wire/messages.ts';
import type { Context } from '../context/context.ts';
import { formatHeaderFields } from './fields.ts';
import { printResponse } from './print.ts';

/** Calls an RPC whose response contains only a header, and prints a confirmation. */
export async function applyChange<Req extends object, Res extends { header?: ResponseHeader | undefined }>(
  context: Context,
  method: ClientRpc<Req, Res>,
  request: Partial<Req>,
  confirmation: string,
  verify?: () => Promise<void>,
): Promise<void> {
  const message = await context.client.call(method, request, context.call);
  await verify?.();
  const simple = () => context.print(confirmation);
  printResponse(context, { type: method.response, message, simple, fields: () => formatHeaderFields(message.header) });
}

import type { Callable } from '../../core/rpc/rpc.ts';
import type { ResponseHeader } from '../../core/wire/messages.ts';
import type { Context } from '../context/context.ts';
import { headerLines } from './fields.ts';
import { printAnswer } from './print.ts';

/** Calls an RPC whose response contains only a header, and prints a confirmation. */
export async function change<Req extends object, Res extends { header?: ResponseHeader | undefined }>(
  context: Context,
  method: Callable<Req, Res>,
  request: Partial<Req>,
  said: string,
  verify?: () => Promise<void>,
): Promise<void> {
  const message = await context.client.call(method, request, context.call);
  await verify?.();
  const simple = () => context.print(said);
  printAnswer(context, { type: method.response, message, simple, fields: () => headerLines(message.header) });
}

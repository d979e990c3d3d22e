/**
 * Encodes copies of a response that differ in one field. The shared part is encoded once and cached on the response.
 */

import { MessageTemplate } from '../../../core/wire/message-template.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import type { FanOutResponse } from '../call/fan-out-response.ts';
import { PREFIX_BYTES, writePrefix } from '../framing/prefix.ts';

const template: unique symbol = Symbol('template');

interface CachingResponse {
  [template]?: MessageTemplate<object>;
}

/**
 * Returns the response's cached template for length-prefixed messages. All copies of a response must vary the same
 * field.
 */
export function getOrCreateTemplate(
  type: MessageType<object>,
  { response, field }: FanOutResponse,
): MessageTemplate<object> {
  const caching = response as CachingResponse;
  caching[template] ??= new MessageTemplate(type, response, field as never, PREFIX_BYTES, writePrefix);
  return caching[template];
}

/**
 * Encodes copies of a response that differ in one field. The shared part is encoded once and cached on the response.
 */

import type { MessageType } from '../../../core/wire/schema.ts';
import { MessageTemplate } from '../../../core/wire/stencil.ts';
import type { FanOutResponse } from '../call/fan-out-response.ts';
import { PREFIX_BYTES, writePrefix } from '../framing/prefix.ts';

const stencil: unique symbol = Symbol('stencil');

interface CachingResponse {
  [stencil]?: MessageTemplate<object>;
}

/**
 * Returns the response's cached stencil for length-prefixed messages. All copies of a response must vary the same
 * field.
 */
export function getOrCreateStencil(
  type: MessageType<object>,
  { response, field }: FanOutResponse,
): MessageTemplate<object> {
  const caching = response as CachingResponse;
  caching[stencil] ??= new MessageTemplate(type, response, field as never, PREFIX_BYTES, writePrefix);
  return caching[stencil];
}

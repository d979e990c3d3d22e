/** consul-template's `executeTemplate`, which returns the output of a defined template instead of printing it. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import type { RenderFunction } from './render-context.ts';

export const executeTemplate: RenderFunction = {
  parameters: ['string'],
  variadic: 'any',
  run: ([name, ...data], context) => {
    if (data.length > 1) throw new GoCallError(`expected 1 or 2 arguments, got ${data.length + 1}`);
    return context.executeTemplate!(name as ByteString, data[0] ?? undefined);
  },
};

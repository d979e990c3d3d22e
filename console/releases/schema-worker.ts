/** Runs the schema checker in a worker, which the page can terminate if a pattern backtracks. */
import { findDirectoryViolation } from '../../lib/formats/schema/check.ts';
import { Schema, SchemaError } from '../../lib/formats/schema/schema.ts';
import { decodeLenient } from '../../lib/formats/schema/utf8.ts';
import type { SchemaSubject } from '../../model/schemas/release-check.ts';
import { KEY_SYNTAX } from '../../model/schemas/schema.ts';

export type CheckMessage =
  | { readonly kind: 'started' }
  | { readonly kind: 'checked'; readonly rule: string | undefined }
  | { readonly kind: 'invalid-schema'; readonly why: string };

const reply = (message: CheckMessage): void => postMessage(message);

addEventListener('message', ({ data: { text, names, folder } }: MessageEvent<SchemaSubject>) => {
  reply({ kind: 'started' });
  try {
    reply({
      kind: 'checked',
      rule: findDirectoryViolation(Schema.parse(decodeLenient(text), KEY_SYNTAX), names, folder),
    });
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error;
    reply({ kind: 'invalid-schema', why: error.message });
  }
});

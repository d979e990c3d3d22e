/** nginx checks client certificates only over TLS, although the same `server` block also serves plain HTTP. */
import { listStatements, UnsupportedInclude } from './included-files.ts';
import { parseDirectives } from './syntax.ts';

const DIRECTIVE = 'ssl_verify_client';

/** `texts` are a host's include files, from the global one to the most specific. */
export function demandsClientCertificate(texts: readonly string[]): boolean {
  return texts.flatMap(listModes).at(-1)?.toLowerCase() === 'on';
}

function listModes(text: string): string[] {
  try {
    return listStatements(text).flatMap(({ name, values }) => (name === DIRECTIVE ? values : []));
  } catch (error) {
    // The check of the include files reports this.
    if (!(error instanceof UnsupportedInclude)) throw error;
    return parseDirectives(text).flatMap(({ words: [name, ...values] }) => (name === DIRECTIVE ? values : []));
  }
}

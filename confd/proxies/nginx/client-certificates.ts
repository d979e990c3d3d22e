/** nginx checks client certificates only over TLS, although the same `server` block also serves plain HTTP. */
import type { ProxySite } from '../common/sites.ts';
import { listStatements, UnsupportedInclude } from './included-files.ts';
import { readHttpSettings } from './main-file.ts';
import { parseDirectives } from './syntax.ts';

const DIRECTIVE = 'ssl_verify_client';

type Site = Pick<ProxySite, 'includes' | 'certificate'>;

/** `mainFile` is the text of the `nginx.conf` that includes the generated file, if there is one. */
export function matchClientCertificateSites(global: string, mainFile: string): (site: Site) => boolean {
  // Most sites have the same files.
  const modes = new Map<string, string | undefined>();
  const findMode = (text: string): string | undefined =>
    (modes.has(text) ? modes : modes.set(text, listModes(text).at(-1))).get(text);
  const inherited = findMode(readHttpSettings(mainFile));
  return ({ includes, certificate }) => {
    const own = [global, ...includes].flatMap((text) => findMode(text) ?? []).at(-1);
    // The main file is written for the user's own HTTPS sites, and says nothing about a host that has only plain HTTP.
    return (own ?? (certificate === '' ? undefined : inherited))?.toLowerCase() === 'on';
  };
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

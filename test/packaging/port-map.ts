import { freePort } from '../support/ports.ts';

/** Matches only Roster's ports. Other numbers after a colon are not treated as addresses. */
const ADDRESS_PATTERN = /([\w][\w.-]*):(2379|2380|2381|8090|8091)\b/g;

/** Maps a deployment's addresses to free ports on 127.0.0.1, so that its commands can run on a single host. */
export class PortMap {
  readonly #ports = new Map<string, Promise<number>>();

  /** Rewrites the addresses in `text`. 0.0.0.0 and 127.0.0.1 are taken to mean `host`. */
  async translate(text: string, host: string): Promise<string> {
    let translated = '';
    let end = 0;
    for (const match of text.matchAll(ADDRESS_PATTERN)) {
      const [address, name, port] = match as unknown as [string, string, string];
      const target = name === '0.0.0.0' || name === '127.0.0.1' ? host : name;
      translated += `${text.slice(end, match.index)}${await this.at(target, Number(port))}`;
      end = match.index + address.length;
    }
    return translated + text.slice(end);
  }

  /** Returns the local endpoint for a host and port, as `127.0.0.1:port`. */
  async at(host: string, port: number): Promise<string> {
    const key = `${host}:${port}`;
    if (!this.#ports.has(key)) this.#ports.set(key, freePort());
    return `127.0.0.1:${await this.#ports.get(key)}`;
  }
}

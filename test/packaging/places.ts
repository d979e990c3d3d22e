import { freePort } from '../support/ports.ts';

/** Ports of Roster's programs. Other numbers after a colon are no addresses. */
const ADDRESS = /([\w][\w.-]*):(2379|2380|2381|8090|8091)\b/g;

/** Replaces the addresses of a deployment by free ports of 127.0.0.1, so that its commands run on one machine. */
export class Places {
  readonly #ports = new Map<string, Promise<number>>();

  /** `host` is the host on which the text is used: its 0.0.0.0 and 127.0.0.1 are its own. */
  async translate(text: string, host: string): Promise<string> {
    let translated = '';
    let end = 0;
    for (const match of text.matchAll(ADDRESS)) {
      const [address, name, port] = match as unknown as [string, string, string];
      const target = name === '0.0.0.0' || name === '127.0.0.1' ? host : name;
      translated += `${text.slice(end, match.index)}${await this.at(target, Number(port))}`;
      end = match.index + address.length;
    }
    return translated + text.slice(end);
  }

  /** The place of a port of a host, as `127.0.0.1:port`. */
  async at(host: string, port: number): Promise<string> {
    const key = `${host}:${port}`;
    if (!this.#ports.has(key)) this.#ports.set(key, freePort());
    return `127.0.0.1:${await this.#ports.get(key)}`;
  }
}

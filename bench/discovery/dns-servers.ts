/** The DNS servers that `npm run bench -- dns` compares. Both serve `service.roster` from the same store. */
import { steadyPort } from '../support/ports.ts';
import { type RunningProgram, startProgram, startRoster } from '../support/programs.ts';

export interface DnsServerProcess extends RunningProgram {
  readonly name: string;
  readonly port: number;
}

export async function startAgent(endpoint: string): Promise<DnsServerProcess> {
  const port = await steadyPort();
  const flags = ['--no-docker', '--endpoints', endpoint, '--layout', 'json', '--log-level', 'error'];
  return { name: 'Roster', port, ...(await startRoster(['registrator', ...flags, '--dns-listen', String(port)])) };
}

/** Without its cache, CoreDNS reads the store on every query. With it, an answer may be up to five seconds stale. */
export async function startCoreDns(program: string, endpoint: string, useCache: boolean): Promise<DnsServerProcess> {
  const port = await steadyPort();
  const plugins = ['bind 127.0.0.1', `etcd {\nendpoint http://${endpoint}\n}`, ...(useCache ? ['cache 5'] : [])];
  const corefile = `service.roster:${port} {\n${plugins.join('\n')}\n}\n`;
  const running = await startProgram(program, ['-quiet', '-conf', 'stdin'], { input: corefile });
  return { name: useCache ? 'CoreDNS, cache' : 'CoreDNS', port, ...running };
}

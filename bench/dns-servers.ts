/** The DNS servers that `npm run bench -- dns` compares. Both answer for `service.roster` from the same store. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { steadyPort } from './ports.ts';

const MAIN = fileURLToPath(new URL('../server/main.js', import.meta.url));

export interface DnsServer {
  readonly name: string;
  readonly port: number;
  readonly pid: number;
  stop(): Promise<void>;
}

export async function startAgent(endpoint: string): Promise<DnsServer> {
  const port = await steadyPort();
  const flags = ['--no-docker', '--endpoints', endpoint, '--layout', 'json', '--log-level', 'error'];
  return start('Roster', port, process.execPath, [MAIN, 'registrator', ...flags, '--dns-listen', String(port)]);
}

/** Without its cache, CoreDNS asks the store for each query; with it, an answer may be five seconds old. */
export async function startCoreDns(program: string, endpoint: string, caches: boolean): Promise<DnsServer> {
  const port = await steadyPort();
  const plugins = ['bind 127.0.0.1', `etcd {\nendpoint http://${endpoint}\n}`, ...(caches ? ['cache 5'] : [])];
  const corefile = `service.roster:${port} {\n${plugins.join('\n')}\n}\n`;
  return start(caches ? 'CoreDNS, cache' : 'CoreDNS', port, program, ['-quiet', '-conf', 'stdin'], corefile);
}

async function start(name: string, port: number, program: string, args: string[], input = ''): Promise<DnsServer> {
  const child = spawn(program, args, { stdio: ['pipe', 'inherit', 'inherit'] });
  await once(child, 'spawn');
  child.stdin.end(input);
  const ended = once(child, 'exit');
  const stop = async () => {
    child.kill('SIGTERM');
    await ended;
  };
  return { name, port, pid: child.pid!, stop };
}

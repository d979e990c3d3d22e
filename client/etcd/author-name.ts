/** The name that this program gives itself in writes, unless the caller chooses one. */
import { hostname, userInfo } from 'node:os';

const LENGTH_MAX = 128;

/** `user@host`. With sudo, the user who called it. */
export function ownName(env: Readonly<Record<string, string | undefined>> = process.env): string {
  return nameHere(env.SUDO_USER || accountName());
}

/** The name of an agent, which writes without being asked: its account says nothing about who it is. */
export function agentName(program: 'registrator' | 'confd' | 'exec'): string {
  return nameHere(program);
}

function nameHere(name: string): string {
  // Everything else would be escaped and checked for nothing.
  return `${name}@${hostname()}`.replace(/[^!-~]/g, '_').slice(0, LENGTH_MAX);
}

function accountName(): string {
  try {
    return userInfo().username;
  } catch {
    // Containers run with ids that have no entry in /etc/passwd.
    return String(process.getuid?.() ?? 'unknown');
  }
}

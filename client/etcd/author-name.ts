/** The default author name that this process attaches to writes. */
import { hostname, userInfo } from 'node:os';

const AUTHOR_LENGTH_MAX = 128;

/** Returns `user@host`. Under sudo, uses the invoking user. */
export function formatDefaultAuthor(env: Readonly<Record<string, string | undefined>> = process.env): string {
  return qualifyWithHostname(env.SUDO_USER || readAccountName());
}

/** Returns the author name for an agent. Agents write unattended, so the OS account does not identify them. */
export function formatAgentAuthor(program: 'registrator' | 'confd' | 'exec'): string {
  return qualifyWithHostname(program);
}

function qualifyWithHostname(name: string): string {
  // Keep only printable ASCII. Other characters would need escaping and validation for no benefit.
  return `${name}@${hostname()}`.replace(/[^!-~]/g, '_').slice(0, AUTHOR_LENGTH_MAX);
}

function readAccountName(): string {
  try {
    return userInfo().username;
  } catch {
    // Containers may run under a UID that has no entry in /etc/passwd.
    return String(process.getuid?.() ?? 'unknown');
  }
}

/** Writes the certificate files and returns the flags for a listener that requires client certificates. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pem } from '../../member/peer/certificates.ts';

export async function writeCertificateFiles(): Promise<{ flags: readonly string[]; remove(): Promise<void> }> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-certificates-'));
  const writePem = async (name: string, text: string) => {
    const path = join(directory, name);
    await writeFile(path, text);
    return path;
  };
  const flags = ['--client-cert-auth', '--cert-file', await writePem('member.pem', pem.member.cert)];
  flags.push(
    '--key-file',
    await writePem('member-key.pem', pem.member.key),
    '--trusted-ca-file',
    await writePem('ca.pem', pem.ca),
  );
  return { flags, remove: () => rm(directory, { recursive: true, force: true }) };
}

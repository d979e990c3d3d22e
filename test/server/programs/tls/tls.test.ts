import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { readCertificate, readCertificates, readSubject } from '../../../../server/programs/setup/bundle.ts';
import { hasOpenssl } from '../../transport/tls/certificate-authority.ts';
import { createDirectory, createPki } from '../setup/directory.ts';

const isValidFor = (ca: string, cert: string, purpose: string) =>
  spawnSync('openssl', ['verify', '-x509_strict', '-purpose', `ssl${purpose}`, '-CAfile', ca, cert]).status === 0;

const readTree = (directory: string) =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) =>
    /\.(?:pem|key)$/.test(name) ? readFileSync(`${directory}/${name}`, 'utf8') : name,
  );

describe('roster tls', () => {
  it.skipIf(!hasOpenssl)('issues certificates that are valid only for their purpose', async () => {
    const { path } = await createPki();
    const listUses = (cert: string) =>
      ['ca', 'peer-ca'].flatMap((ca) =>
        ['server', 'client']
          .filter((use) => isValidFor(path(`a/${ca}.pem`), path(cert), use))
          .map((use) => `${ca} ${use}`),
      );
    expect(listUses('root/cert.pem')).toEqual(['ca client']);
    expect(listUses('a/cert.pem')).toEqual(['ca server']);
    expect(listUses('a/peer-cert.pem')).toEqual(['peer-ca server', 'peer-ca client']);
    for (const key of ['ca.key', 'a/peer-key.pem', 'root/key.pem']) expect(statSync(path(key)).mode & 0o77).toBe(0);
  });

  it('renews with the same addresses and a new key, within the lifetime of the CA', async () => {
    const hosts = ['fd00::1', 'a.example', '10.0.0.1', '::ffff:10.0.0.2'];
    const { tls, path } = await createPki(hosts.join());
    const [before, other] = [readCertificate(path('a')), readTree(path('root'))];
    await tls('renew a --days 9999');
    const after = readCertificate(path('a'));
    expect(readSubject(path('a'))).toEqual({ kind: 'member', name: 'a', hosts });
    expect(after.publicKey.equals(before.publicKey)).toBe(false);
    expect(after.validTo).toBe(readCertificates(path('ca.pem'))[0]!.validTo);
    expect(readTree(path('root'))).toEqual(other);
  });

  it.skipIf(!hasOpenssl)('keeps hosts compatible when they are one rotation step apart', async () => {
    const { tls, path } = await createPki();
    const copy = () => {
      const directory = createDirectory();
      cpSync(path('a'), directory, { recursive: true });
      return directory;
    };
    const trusts = (one: string, other: string) =>
      ['', 'peer-'].map((side) => isValidFor(`${one}/${side}ca.pem`, `${other}/${side}cert.pem`, 'server'));
    const first = copy();
    for (const step of ['rotate start', 'rotate start', 'renew', 'rotate start', 'rotate finish', 'rotate finish']) {
      const previous = copy();
      await tls(step);
      expect([...trusts(previous, path('a')), ...trusts(path('a'), previous)], step).not.toContain(false);
    }
    expect(trusts(path('a'), first)).toEqual([false, false]);
  });

  it('resumes a rotation interrupted before a key was written and never finishes it early', async () => {
    const { tls, path } = await createPki();
    cpSync(path('ca.key'), path('old.key'));
    await tls('rotate start');
    cpSync(path('old.key'), path('ca.key'));
    await tls('rotate start');
    await tls('renew a');
    await expect(tls('rotate finish')).rejects.toThrow('the old CA is still needed by root;');
  });

  it('keeps a CA whose keys are stored elsewhere', async () => {
    const { tls, path } = await createPki();
    for (const key of ['ca.key', 'peer-ca.key']) rmSync(path(key));
    await expect(tls('ca')).rejects.toThrow('already contains a CA');
    await expect(tls('renew')).rejects.toThrow(`cannot read ${path('ca.key')}`);
  });

  it.each([
    ['ca', 'already contains a CA'],
    ['client new a', 'a already has a member certificate'],
    ['client ../x', 'invalid name'],
    ['client x x', 'listed twice'],
    ['member b', 'expected NAME=ADDRESS'],
    ['member b=10.0.0.2,c=10.0.0.3', 'as in a=10.0.0.1 b=10.0.0.2'],
    ['member b=10.0.0.256', 'expected NAME=ADDRESS'],
    ['member b=0.0.0.0', 'is a wildcard'],
    ['member b=10.0.0.2,0::0', 'is a wildcard'],
    ['renew a b', 'no certificate for b'],
    ['rotate', 'start or finish'],
  ])('rejects "%s" and changes nothing', async (line, reason) => {
    const { tls, path } = await createPki();
    const before = readTree(path(''));
    await expect(tls(line)).rejects.toThrow(reason);
    expect(readTree(path(''))).toEqual(before);
  });
});

import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { UsageError } from '../../../../core/util/usage-error.ts';
import { Dns, SRV_RECORDS_MAX } from '../../../../server/member/discovery/dns.ts';
import { lookUpSrvEndpoints, lookUpSrvMembers } from '../../../../server/member/discovery/srv.ts';
import { type RunningDns, startDns } from '../../../support/dns.ts';

let server: RunningDns;
let dns: Dns;
beforeEach(async () => {
  server = await startDns();
  dns = new Dns([server.address]);
});
afterEach(() => server.stop());

const srvQuery = { domain: 'example.org', serviceName: '' };
const discoverMembers = (name: string, ...advertised: string[]) =>
  lookUpSrvMembers(dns, srvQuery, { name, advertised });

describe('lookUpSrvMembers()', () => {
  it("uses this member's name and numbers the others", async () => {
    server.srv.set('_etcd-server._tcp.example.org', [
      { host: 'b.example.org', port: 2380 },
      { host: 'a.example.org', port: 2380 },
      { host: 'c.example.org', port: 2380 },
    ]);
    expect(await discoverMembers('b', 'http://b.example.org:2380')).toEqual({
      initialCluster: '0=http://a.example.org:2380,b=http://b.example.org:2380,1=http://c.example.org:2380',
      ownUrls: ['http://b.example.org:2380'],
    });
  });

  it('identifies this member by address and uses the URL from its record', async () => {
    server.srv.set('_etcd-server._tcp.example.org', [
      { host: 'a.example.org', port: 2380 },
      { host: 'b.example.org', port: 2380 },
    ]);
    server.a.set('a.example.org', ['10.0.0.1']);
    server.a.set('b.example.org', ['10.0.0.9', '10.0.0.2']);
    server.a.set('other-name.example.org', ['10.0.0.2']);
    const own = ['http://b.example.org:2380'];
    expect((await discoverMembers('me', 'http://10.0.0.2:2380')).ownUrls).toEqual(own);
    expect((await discoverMembers('me', 'http://other-name.example.org:2380')).ownUrls).toEqual(own);
    // Members on the same host are distinguished by port.
    await expect(discoverMembers('me', 'http://10.0.0.2:2381')).rejects.toThrow('cannot find local etcd member "me"');
  });

  it('merges http and https records, and rejects a member whose own URL uses a different scheme', async () => {
    server.srv.set('_etcd-server-ssl._tcp.example.org', [{ host: 'a.example.org', port: 2380 }]);
    server.srv.set('_etcd-server._tcp.example.org', [{ host: 'b.example.org', port: 2380 }]);
    expect((await discoverMembers('a', 'https://a.example.org:2380')).initialCluster).toBe(
      'a=https://a.example.org:2380,0=http://b.example.org:2380',
    );
    await expect(discoverMembers('a', 'http://a.example.org:2380')).rejects.toThrow(
      'https://a.example.org:2380 uses a different scheme than --initial-advertise-peer-urls http://a.example.org:2380',
    );
  });

  it("never assigns this member's name to another member", async () => {
    server.srv.set('_etcd-server._tcp.example.org', [
      { host: 'a.example.org', port: 1 },
      { host: 'b.example.org', port: 1 },
    ]);
    expect((await discoverMembers('0', 'http://b.example.org:1')).initialCluster).toBe(
      '_0=http://a.example.org:1,0=http://b.example.org:1',
    );
  });

  it('names the missing records', async () => {
    await expect(discoverMembers('a', 'http://a:1')).rejects.toThrow(
      'no SRV records found for _etcd-server-ssl._tcp.example.org or _etcd-server._tcp.example.org',
    );
    await expect(discoverMembers('a', 'http://a:1')).rejects.toThrow(RosterError);
    const named = lookUpSrvMembers(
      dns,
      { domain: 'example.org', serviceName: 'blue' },
      { name: 'a', advertised: ['http://a:1'] },
    );
    await expect(named).rejects.toThrow('_etcd-server-ssl-blue._tcp.example.org');
  });

  it(`accepts at most ${SRV_RECORDS_MAX} records`, async () => {
    const records = (count: number) => Array.from({ length: count }, (_, i) => ({ host: 'h', port: 2000 + i }));
    server.srv.set('_etcd-client._tcp.example.org', records(SRV_RECORDS_MAX));
    // The response exceeds the 512-byte limit for DNS over UDP.
    expect(await dns.resolveSrv('_etcd-client._tcp.example.org')).toHaveLength(SRV_RECORDS_MAX);
    // Uses another name, because the resolver may cache the answer.
    server.srv.set('_etcd-client._tcp.example.net', records(SRV_RECORDS_MAX + 1));
    await expect(dns.resolveSrv('_etcd-client._tcp.example.net')).rejects.toThrow(
      `has ${SRV_RECORDS_MAX + 1} SRV records`,
    );
  });

  it('reports a failed DNS lookup', async () => {
    const failingDns = {
      resolveSrv: () => dns.resolveSrv('x'.repeat(70)),
      resolveAddresses: () => Promise.resolve([]),
    };
    await expect(lookUpSrvMembers(failingDns, srvQuery, { name: 'a', advertised: ['http://a:1'] })).rejects.toThrow(
      'cannot look up the SRV records of x',
    );
  });

  it('rejects DNS servers that are not IP addresses', () => {
    expect(() => new Dns(['dns.example.org'])).toThrow(UsageError);
  });
});

describe('lookUpSrvEndpoints()', () => {
  it('returns the endpoints by priority, with their scheme', async () => {
    server.srv.set('_etcd-client-ssl._tcp.example.org', [
      { host: 'b.example.org', port: 2379, priority: 2 },
      { host: 'a.example.org', port: 2379, priority: 1, weight: 5 },
    ]);
    expect(await lookUpSrvEndpoints(dns, srvQuery)).toEqual([
      { url: 'https://a.example.org:2379', priority: 1, weight: 5 },
      { url: 'https://b.example.org:2379', priority: 2, weight: 0 },
    ]);
  });
});

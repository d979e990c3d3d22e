import { describe, expect, it } from 'vitest';
import { UsageError } from '../../../core/util/usage-error.ts';
import { parseRegistryUri, translateLegacyFlags } from '../../../registrator/cli/flags/registry-uri.ts';

describe('registrator-style command lines', () => {
  it.each([
    ['-ip 10.0.0.7 -internal etcd://a:1/x', '--ip 10.0.0.7 --internal etcd://a:1/x'],
    ['-ttl=30 -ttl-refresh 10 -cleanup -resync 0 x', '--ttl 30 --cleanup x'],
    ['--cleanup=false --cleanup=true', '--cleanup'],
    ['--retry-attempts -1 -useIpFromLabel site.ip -tags a,b', '--address label:site.ip --tags a,b'],
    ['-explicit=false -deregister on-success', '--deregister on-success'],
    ['--ip 10.0.0.7 --ttl=30 --internal', '--ip 10.0.0.7 --ttl=30 --internal'],
    ['--no-docker exec --port 1 -- ./run -ip x', '--no-docker exec --port 1 -- ./run -ip x'],
    ['explain web -ip 10.0.0.7', 'explain web --ip 10.0.0.7'],
    ['-h -listen 9090', '-h --listen 9090'],
  ])('translate %s to %s', (input, expected) => {
    expect(translateLegacyFlags(input.split(' ')).join(' ')).toBe(expected);
  });

  it('specify the registry as a URI', () => {
    expect(parseRegistryUri('etcd://10.0.0.5:2379/services')).toEqual({
      endpoints: ['10.0.0.5:2379'],
      prefix: '/services',
    });
    expect(parseRegistryUri('etcd://')).toEqual({ endpoints: ['127.0.0.1:2379'], prefix: '/' });
    expect(parseRegistryUri('skydns2://a:1/example.org')).toEqual({
      endpoints: ['a:1'],
      layout: ['skydns:example.org'],
    });
    expect(parseRegistryUri('redis://a:1/2')).toEqual({ endpoints: ['redis://a:1/2'] });
    expect(() => parseRegistryUri('zk://a:1')).toThrow(UsageError);
  });

  it.each(['consul://a:1', 'consul-tls://a:1'])('reject %s with an error that names the replacement', (uri) => {
    expect(() => parseRegistryUri(uri)).toThrow(/expected etcd:.*--endpoints HOST:PORT --layout json/);
  });
});

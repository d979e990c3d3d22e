import { describe, expect, it } from 'vitest';
import { etcdBinary, etcdVersion, takeEtcdFlag } from '../../bench/support/etcd-binary.ts';

describe('--etcd PATH of the benchmarks', () => {
  it('leaves other arguments as they are', () => {
    expect(takeEtcdFlag(['--nodes', '3', '--only=etcd', 'file'])).toEqual(['--nodes', '3', '--only=etcd', 'file']);
    expect(etcdBinary()).toBe('etcd');
  });

  it('is taken out in both forms', () => {
    expect(takeEtcdFlag(['--nodes', '3', '--etcd', '/opt/a/etcd', '--rounds', '1'])).toEqual([
      '--nodes',
      '3',
      '--rounds',
      '1',
    ]);
    expect(etcdBinary()).toBe('/opt/a/etcd');
    expect(takeEtcdFlag(['--etcd=/opt/b/etcd', '--quick'])).toEqual(['--quick']);
    expect(etcdBinary()).toBe('/opt/b/etcd');
  });

  it('needs a path', () => {
    expect(() => takeEtcdFlag(['--etcd'])).toThrow('--etcd needs the path of an etcd binary');
  });

  it('names no version of a binary that is missing', () => {
    takeEtcdFlag(['--etcd', '/nonexistent/etcd']);
    expect(etcdVersion()).toBe('none');
  });
});

import { describe, expect, it } from 'vitest';
import { getEtcdBinary, readEtcdVersion, takeEtcdFlag } from '../../bench/support/etcd-binary.ts';

describe('benchmark --etcd flag', () => {
  it('leaves other arguments unchanged', () => {
    expect(takeEtcdFlag(['--nodes', '3', '--only=etcd', 'file'])).toEqual(['--nodes', '3', '--only=etcd', 'file']);
    expect(getEtcdBinary()).toBe('etcd');
  });

  it('is extracted in both the space and equals forms', () => {
    expect(takeEtcdFlag(['--nodes', '3', '--etcd', '/opt/a/etcd', '--rounds', '1'])).toEqual([
      '--nodes',
      '3',
      '--rounds',
      '1',
    ]);
    expect(getEtcdBinary()).toBe('/opt/a/etcd');
    expect(takeEtcdFlag(['--etcd=/opt/b/etcd', '--quick'])).toEqual(['--quick']);
    expect(getEtcdBinary()).toBe('/opt/b/etcd');
  });

  it('requires a path', () => {
    expect(() => takeEtcdFlag(['--etcd'])).toThrow('--etcd needs the path of an etcd binary');
  });

  it('reports no version for a missing binary', () => {
    takeEtcdFlag(['--etcd', '/nonexistent/etcd']);
    expect(readEtcdVersion()).toBe('none');
  });
});

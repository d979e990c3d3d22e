import { describe, expect, it } from 'vitest';
import { UsageError } from '../../../core/util/usage-error.ts';
import { parseEnvironmentFile } from '../../../server/config/environment-file.ts';

const parseValues = (content: string) =>
  Object.fromEntries(parseEnvironmentFile(content, 'f').map(({ name, value }) => [name, value]));

describe('parseEnvironmentFile()', () => {
  it('reads a packaged etcd.conf: skips comments, removes quotes, accepts export', () => {
    expect(
      parseValues(
        '#[Member]\n#ETCD_WAL_DIR=""\nETCD_DATA_DIR="/var/lib/etcd/default.etcd"\n; other comment\n\n  ETCD_NAME=\'a b\'\nETCD_X=plain\r\nexport ETCD_Y=1\n',
      ),
    ).toEqual({ ETCD_DATA_DIR: '/var/lib/etcd/default.etcd', ETCD_NAME: 'a b', ETCD_X: 'plain', ETCD_Y: '1' });
  });

  it.each([
    ['A=', ''],
    ['A=""', ''],
    ['A=  b c  ', 'b c'],
    ['A=b#c', 'b#c'],
    ['A="b" # why', 'b'],
    ["A='b\"c'", 'b"c'],
    ['A="b\\"c\\\\d\\$e\\n"', 'b"c\\d$e\\n'],
    ["A='b\\c'", 'b\\c'],
    ['A=b\\ \\ ', 'b  '],
    ['A=b\\\nc', 'bc'],
    ['A="b\nc"', 'b\nc'],
    ['A="b\\\nc"', 'bc'],
    ['A="b"c\'d\'', 'bcd'],
    ['A=$HOME', '$HOME'],
    ['A=b=c', 'b=c'],
  ])('reads %j as %j', (line, value) => {
    expect(parseValues(line)).toEqual({ A: value });
    expect(parseValues(`B=1\n${line}\nC=2`)).toEqual({ A: value, B: '1', C: '2' });
  });

  it('tracks line numbers across multi-line values', () => {
    expect(parseEnvironmentFile('A="1\n2"\n\nB=1', 'f').map(({ line }) => line)).toEqual([1, 4]);
  });

  it.each([
    ['A=1\nnonsense', 'f:2: "nonsense" must have the form NAME=value'],
    ['\nA="open', 'f:2: unterminated quote in A'],
    ["A='open\nB=1", 'f:1: unterminated quote in A'],
    ['A =1', 'f:1: "A =1" must have the form NAME=value'],
  ])('rejects %j with file name and line', (content, message) => {
    expect(() => parseValues(content)).toThrow(UsageError);
    expect(() => parseValues(content)).toThrow(message);
  });
});

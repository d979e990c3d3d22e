import { PassThrough } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { CommandError, Context } from '../../../ctl/context/context.ts';
import {
  type AddFlags,
  checkMovedMember,
  checkNewMember,
  formatInitialCluster,
  type ListedMember,
} from '../../../ctl/etcdctl/members.ts';

function member(name: string, peer: string, client = 'http://localhost:2379'): ListedMember {
  return { id: `id-of-${name}`, name, peerURLs: [peer], clientURLs: [client] };
}

const loopbackCluster = [member('a', 'http://localhost:2380', 'http://10.0.0.1:2379')];
const multiHostCluster = [member('a', 'http://10.0.0.1:2380'), member('b', 'http://10.0.0.2:2380')];

/** Returns the check's result and output, or the error and its hint. */
async function check(members: readonly ListedMember[], name: string, url: string, flags: AddFlags = {}) {
  const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()];
  const context = new Context({ stdin, stdout, stderr, env: {}, signal: new AbortController().signal });
  try {
    const reached = await checkNewMember(context, members, { name, urls: [url] }, flags);
    return { reached, text: String(stderr.read() ?? '') };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return { refused: true, text: `${error.message}\n${error.hint}` };
  }
}

describe('a new member', () => {
  it.each([
    ['on the same host as a single-member cluster', loopbackCluster, 'http://127.0.0.1:2381'],
    ['on the same host, over a Unix socket', loopbackCluster, 'unix:///run/b.sock'],
    ['on another machine', multiHostCluster, 'http://10.0.0.3:2380'],
    ['on another host, over IPv6', multiHostCluster, 'http://[fd00::3]:2380'],
    ['with a URL that the server will reject', loopbackCluster, '10.0.0.2:2380'],
  ])('is accepted %s', async (_where, members, url) => {
    expect(await check(members, 'c', url)).toEqual({ reached: true, text: '' });
  });

  it('is rejected if it could not reach the other members, with the commands to fix it', async () => {
    expect(await check(loopbackCluster, 'b', 'http://10.0.0.2:2380')).toEqual({
      refused: true,
      text: `b cannot reach member a at http://localhost:2380
first change each loopback peer URL to an address that other hosts can reach:
  rosterctl member update id-of-a --peer-urls=http://10.0.0.1:2380
  then restart a with --listen-peer-urls=http://10.0.0.1:2380
If all members run on the same host, pass --force.`,
    });
    for (const url of ['http://127.0.0.1:2380', 'https://[::1]:2380', 'http://0.0.0.0:2380', 'http://[::]:2380']) {
      expect((await check([member('a', url)], 'b', 'http://10.0.0.2:2380')).text, url).toContain('peer-urls=http');
      expect((await check(multiHostCluster, 'c', url)).text, url).toContain(`member a cannot reach c at ${url}`);
    }
    expect(await check(loopbackCluster, 'b', 'http://10.0.0.2:2380', { force: true })).toEqual({
      reached: true,
      text: '',
    });
  });

  it('can be added to a loopback cluster as a learner that starts once the peer URLs are updated', async () => {
    const { reached, text } = await check(loopbackCluster, 'b', 'http://10.0.0.2:2380', { learner: true });
    expect({ reached, text }).toEqual({ reached: false, text: expect.stringMatching(/^Warning: b cannot reach/) });
    const members = [...loopbackCluster, member('', 'http://10.0.0.2:2380')];
    expect(formatInitialCluster(members, 'id-of-', 'b', false)).toBe('a=http://10.0.0.1:2380,b=http://10.0.0.2:2380');
    expect(await check(multiHostCluster, 'c', 'http://localhost:2380', { learner: true })).toHaveProperty('refused');
  });

  it("is rejected if it reuses another member's name or address", async () => {
    expect((await check(multiHostCluster, 'b', 'http://10.0.0.3:2380')).text).toContain(
      'member id-of-b is already named b',
    );
    expect((await check(loopbackCluster, 'b', 'http://127.0.0.1:2380')).text).toContain('is already used by member a');
    expect((await check(multiHostCluster, 'c,d', 'http://10.0.0.3:2380')).text).toContain('cannot contain ","');
  });

  it('gets an initial cluster list in which unstarted members also have names', () => {
    const members = [member('a', 'http://a:1'), { ...member('', 'http://b:1'), id: 'b0' }, member('', 'http://c:1')];
    expect(formatInitialCluster(members, 'id-of-', 'c')).toBe('a=http://a:1,b0=http://b:1,c=http://c:1');
  });
});

it('a member can change its address from an unreachable one, but not to an unreachable one', () => {
  const moved = { name: 'c', urls: ['http://localhost:2380'] };
  expect(() => checkMovedMember(multiHostCluster, moved)).toThrow('member a cannot reach c at http://localhost:2380');
  expect(() => checkMovedMember([], moved)).not.toThrow();
  expect(() => checkMovedMember(loopbackCluster, { name: 'c', urls: ['http://10.0.0.3:2380'] })).not.toThrow();
});

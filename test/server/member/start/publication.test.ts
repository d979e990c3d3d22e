import { describe, expect, it } from 'vitest';
import { rosterError } from '../../../../core/errors.ts';
import type { ProposedRequest, ResultOf } from '../../../../core/machine/machine.ts';
import { Membership } from '../../../../core/membership/membership.ts';
import type { MemberAttributes } from '../../../../core/wire/stored.ts';
import { publishAttributes } from '../../../../server/member/start/publication.ts';
import { MemoryBackend } from '../../../../server/storage/memory/memory-backend.ts';

const NEVER_ABORTED = new AbortController().signal;
const attributes: MemberAttributes = { ID: 1n, name: 'a', clientURLs: ['http://b:1', 'http://a:1'] };

function createFixture(results: (object | 'apply')[]) {
  const membership = new Membership(new MemoryBackend(setImmediate));
  membership.add({ ID: 1n, name: '', peerURLs: ['http://p:1'], clientURLs: [], isLearner: false });
  const retries: string[] = [];
  let attempts = 0;
  const world = {
    node: {
      propose<R extends ProposedRequest>(request: R, done: (result: ResultOf<R>) => void) {
        attempts++;
        const nextResult = results.shift() ?? 'apply';
        if (nextResult === 'apply')
          done(
            membership.setAttributes(request.member_attributes!)
              ? ({} as never)
              : (rosterError('MemberNotFound') as never),
          );
        else done(nextResult as never);
      },
    },
    membership: () => membership,
    onRetry: (error: Error) => retries.push(error.message),
  };
  return { membership, world, retries, attempts: () => attempts };
}

describe('publishAttributes()', () => {
  it('retries until the cluster has the attributes', async () => {
    const { membership, world, retries, attempts } = createFixture([rosterError('Timeout')]);
    await publishAttributes(attributes, world, NEVER_ABORTED);
    expect(membership.member(1n)).toMatchObject({ name: 'a', clientURLs: attributes.clientURLs });
    expect({ attempts: attempts(), retries }).toEqual({ attempts: 2, retries: ['etcdserver: request timed out'] });
  });

  it('writes only if something has changed', async () => {
    const { membership, world, attempts } = createFixture([]);
    membership.setAttributes({ ...attributes, clientURLs: [...attributes.clientURLs].reverse() });
    await publishAttributes(attributes, world, NEVER_ABORTED);
    expect(attempts()).toBe(0);
    await publishAttributes({ ...attributes, name: 'renamed' }, world, NEVER_ABORTED);
    expect({ attempts: attempts(), name: membership.member(1n)?.name }).toEqual({ attempts: 1, name: 'renamed' });
  });

  it.each(['MemberNotFound', 'Stopped'] as const)('gives up after %s', async (code) => {
    const { world, attempts } = createFixture([rosterError(code)]);
    await publishAttributes(attributes, world, NEVER_ABORTED);
    expect(attempts()).toBe(1);
  });

  it('stops when its signal is aborted', async () => {
    const { world, attempts } = createFixture([rosterError('Timeout'), rosterError('Timeout')]);
    const stop = new AbortController();
    await publishAttributes(attributes, { ...world, onRetry: () => stop.abort() }, stop.signal);
    expect(attempts()).toBe(1);
  });
});

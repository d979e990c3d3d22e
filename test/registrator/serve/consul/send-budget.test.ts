import { expect, it } from 'vitest';
import { SendBudget, UNSENT_BYTES_MAX } from '../../../../registrator/serve/consul/catalog/send-budget.ts';

it('rejects new large responses until all readers of earlier responses have finished', () => {
  const budget = new SendBudget();
  const releases: (() => void)[] = [];
  const send = (body: { length: number }) => () => budget.reserve(body, (release) => releases.push(release));
  const [shared, other] = [send({ length: UNSENT_BYTES_MAX }), send({ length: 2 ** 20 })];
  for (const accepted of [shared, shared, send({ length: 100 })]) expect(accepted).not.toThrow();
  releases.pop()!();
  expect(other).toThrow('256 MiB of unread responses');
  releases.pop()!();
  expect(other).not.toThrow();
});

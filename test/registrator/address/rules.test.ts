import { expect, it } from 'vitest';
import { selectAddresses } from '../../../registrator/address/rules.ts';

it.each([
  ['10.0.0.7', { '0.0.0.0': 32_771, '::': 32_770 }, [32_771]],
  ['2001:db8::7', { '0.0.0.0': 32_770, '::': 32_771 }, [32_771]],
  ['10.0.0.7', { '10.0.0.8': 32_770, '10.0.0.7': 32_771 }, [32_771]],
  ['203.0.113.7', { '10.0.0.7': 32_771, '::': 32_770 }, [32_771]],
  ['2001:db8::7', { '0.0.0.0': 32_770 }, [32_770]],
])('pairs the fixed address %s with its own port of %j', (ip, ports, expected) => {
  const published = Object.entries(ports).map(([bound, port]) => ({ ip: bound, port }));
  const context = { hosts: [], labels: {}, allowLoopback: false };
  const selected = selectAddresses({ published, own: [], port: 80 }, [{ kind: 'ip', ip }], context);
  expect(selected?.places).toEqual(expected.map((port) => ({ ip, port })));
});

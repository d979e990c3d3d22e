import { expect, test } from 'vitest';
import { Heartbeats } from '../../../../health-checks/heartbeats.ts';
import { resolveAnyAddress } from '../../../../health-checks/resolver.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { type AgentOptions, resolveContainerOptions } from '../../../../registrator/agent/agent-options.ts';
import { addVariableAttributes } from '../../../../registrator/cli/flags/values.ts';
import { buildEntries } from '../../../../registrator/layouts/entries.ts';
import { createDefaultLayouts, parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { DroppedVariableLogger, LOGGED_NAMES_MAX } from '../../../../registrator/sources/docker/dropped-variables.ts';
import { evaluateContainer } from '../../../../registrator/sources/docker/services.ts';
import { buildContainer, HOST_ADDRESS } from '../../sources/route-fixtures.ts';

type Strings = Record<string, string>;

function evaluate(labels: Strings, env: Strings, options: Partial<AgentOptions> = {}) {
  const checks = { resolve: resolveAnyAddress, heartbeats: new Heartbeats() };
  const script = () => ({ text: 'script', run: async () => {} });
  const report = evaluateContainer(
    { container: buildContainer(labels, env), state: 'up', peer: undefined, checks, script },
    resolveContainerOptions({ hostname: 'h1', address: HOST_ADDRESS, ...options }),
  );
  const services = report.ports.flatMap((port) => port.services);
  const stored = [...buildEntries(services, options.layouts ?? []).values()].map(({ value }) => value).join();
  return { report, attrs: services[0]?.attrs, stored };
}

const SECRETS = { SERVICE_PASSWORD: 'hunter2', service_80_token: '{{hunter2' };

test.each([
  ['the default', createDefaultLayouts()],
  ...['json', 'grpc', 'template:/x/{{.id}}={{range .attrs}}{{.}}{{end}}'].map((text) => [text, [parseLayout(text)]]),
] as [string, AgentOptions['layouts'] & {}][])('%s layout gets labels, but no unknown variables', (_, layouts) => {
  const labels = { 'roster.tier': 'gold', SERVICE_TEAM: 'red' };
  const { report, attrs, stored } = evaluate(labels, { ...SECRETS, SERVICE_ZONE: 'a', PATH: '/bin' }, { layouts });
  expect(attrs).toEqual({ tier: 'gold', team: 'red', zone: 'a' });
  expect(stored).toContain('gold');
  expect(JSON.stringify(report) + stored).not.toContain('hunter2');
  expect(report.droppedVariables).toEqual(Object.keys(SECRETS));
});

test('a dropped variable does not hide a less specific label', () => {
  expect(evaluate({ 'roster.region': 'eu' }, { SERVICE_80_REGION: 'us' }).attrs).toEqual({ region: 'eu' });
});

test('--publish-env names a variable for all ports', () => {
  const variableAttributes = addVariableAttributes('SERVICE_REGION, service_tier', ['team']);
  const env = { ...SECRETS, SERVICE_80_REGION: 'eu', SERVICE_TIER: 'gold', SERVICE_TEAM: 'red' };
  expect(evaluate({}, env, { variableAttributes }).attrs).toEqual({ region: 'eu', tier: 'gold', team: 'red' });
  for (const text of ['', 'REGION', 'SERVICE_', 'SERVICE_*', 'SERVICE_A=b'])
    expect(() => addVariableAttributes(text)).toThrow('Expected variable names');
});

test.each([
  '{{.attrs.region}}',
  '{{index .attrs "region"}}',
  '{{with .attrs}}{{.region}}{{end}}',
  '{{$all := .attrs}}{{index $all `region`}}',
])('a layout that reads %s gets that variable', (value) => {
  const layouts = [parseLayout(`template:/x.password/{{.id}}=${value}`)];
  const { attrs, stored } = evaluate({}, { ...SECRETS, SERVICE_REGION: 'eu' }, { layouts });
  expect([attrs, stored]).toEqual([{ region: 'eu' }, 'eu']);
});

test('the traefik layout gets the scheme', () => {
  expect(evaluate({}, { SERVICE_SCHEME: 'https' }, { layouts: [parseLayout('traefik')] }).stored).toMatch(/^https:/);
});

test('each dropped name is logged once, within a limit on the remembered names', () => {
  const logged: unknown[] = [];
  const logger = new DroppedVariableLogger({ ...silentLogger, warn: (fields) => void logged.push(fields) });
  const { report } = evaluate({}, SECRETS);
  for (const container of ['a', 'b']) logger.report(container, report);
  expect(logged).toEqual(Object.keys(SECRETS).map((variable) => ({ container: 'a', variable })));
  logger.report('c', { ports: [], droppedVariables: Array.from({ length: LOGGED_NAMES_MAX }, (_, at) => `N${at}`) });
  logger.report('d', report);
  expect(logged.at(-1)).toMatchObject({ container: 'd' });
});

import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import type { TestProcess } from '../e2e/discovery/harness.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { type RunningRoster, startRoster } from '../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { startRosterCommand } from './roster-command.ts';

const MONITORING_DIRECTORY = fileURLToPath(new URL('../../packaging/monitoring/', import.meta.url));
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };

describe('alert rules and dashboard', () => {
  const actors: TestProcess[] = [];
  const metrics = new Set<string>();
  let directory = '';
  let store: RunningRoster;
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'roster-monitoring-'));
    mkdirSync(join(directory, 'conf.d'));
    store = await startRoster();
    const urls = [`http://${store.endpoint}`];
    for (const args of [
      ['registrator', '--no-docker', '--files', directory, '--endpoints', store.endpoint],
      ['confd', '--watch', '--confdir', directory, '--node', store.endpoint],
    ]) {
      const address = `127.0.0.1:${await freePort()}`;
      actors.push(startRosterCommand([...args, '--listen', address]));
      urls.push(`http://${address}`);
    }
    for (const url of urls) {
      const text = await vi.waitFor(async () => (await fetch(`${url}/metrics`)).text(), POLL_OPTIONS);
      for (const [, name] of text.matchAll(/^# TYPE (\w+)/gm)) metrics.add(name!);
    }
  });
  afterAll(async () => {
    await Promise.all(actors.map((actor) => actor.kill('SIGKILL')));
    await store?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  const findUnknownMetrics = (expressions: string[]) =>
    expressions
      .flatMap((expression) => expression.match(/\b(?:roster|etcd)_\w+/g) ?? [])
      .filter((name) => !metrics.has(name.replace(/_bucket$/, '')));

  it('reference only existing metrics', () => {
    const { groups } = parse(readFileSync(`${MONITORING_DIRECTORY}roster-rules.yaml`, 'utf8'));
    expect(findUnknownMetrics(groups[0].rules.map((rule: { expr: string }) => rule.expr))).toEqual([]);
    const { panels } = JSON.parse(readFileSync(`${MONITORING_DIRECTORY}roster-dashboard.json`, 'utf8'));
    const targets: { expr: string }[] = panels.flatMap((panel: { targets?: object[] }) => panel.targets ?? []);
    expect(targets.length).toBeGreaterThan(10);
    expect(findUnknownMetrics(targets.map(({ expr }) => expr))).toEqual([]);
  });

  it('pass promtool validation', (context) => {
    const { promtool } = requirePeers(context, 'promtool');
    expect(
      execFileSync(promtool, ['check', 'rules', `${MONITORING_DIRECTORY}roster-rules.yaml`], { encoding: 'utf8' }),
    ).toContain('SUCCESS: 19 rules found');
  });

  it('alert on an old backup, but not after a restart', (context) => {
    const { promtool } = requirePeers(context, 'promtool');
    const scenario = (name: string, saved: string, sent: string, alerts: number) => ({
      name,
      interval: '5m',
      input_series: [
        { series: 'roster_backup_saved_seconds{job="etcd"}', values: saved },
        { series: 'roster_snapshot_sent_seconds{job="etcd"}', values: sent },
      ],
      promql_expr_test: [
        {
          expr: 'count(ALERTS{alertname="RosterBackupOld",alertstate="firing"}) or vector(0)',
          eval_time: '30h',
          exp_samples: [{ labels: '{}', value: alerts }],
        },
      ],
    });
    const [never, current] = ['0+0x360', '0+300x360'];
    const tests = [
      scenario('no backup', never, never, 1),
      scenario('reported', current, never, 0),
      scenario('downloaded but no longer stored', '1+0x360', current, 1),
      scenario('downloaded before a restart', never, '0+300x300 0+0x60', 0),
    ];
    const file = join(directory, 'rule-tests');
    writeFileSync(
      file,
      JSON.stringify({ rule_files: [`${MONITORING_DIRECTORY}roster-rules.yaml`], evaluation_interval: '5m', tests }),
    );
    execFileSync(promtool, ['test', 'rules', file]);
  });

  it.for([
    ['RosterRolloutHalted', 'roster_rollouts_halted', 'roster_confd_rollouts_halted'],
    ['RosterRolloutBlocked', 'roster_rollouts_blocked', 'roster_confd_rollouts_blocked'],
    ['RosterInstancesCrashing', 'roster_rollouts_crashing'],
  ])('raise %s once, however many processes report it', ([alert, ...metrics], context) => {
    const { promtool } = requirePeers(context, 'promtool');
    const scenario = (metric: string, values: string, alerts: number) => ({
      interval: '1m',
      input_series: ['a', 'b'].map((instance) => ({ series: `${metric}{job="x",instance="${instance}"}`, values })),
      promql_expr_test: [
        {
          expr: `count(ALERTS{alertname="${alert}",alertstate="firing"}) or vector(0)`,
          eval_time: '7m',
          exp_samples: [{ labels: '{}', value: alerts }],
        },
      ],
    });
    const tests = metrics.flatMap((metric) => [scenario(metric, '0 1x6', 1), scenario(metric, '1x6 0', 0)]);
    const file = join(directory, 'rollout-tests');
    writeFileSync(file, JSON.stringify({ rule_files: [`${MONITORING_DIRECTORY}roster-rules.yaml`], tests }));
    execFileSync(promtool, ['test', 'rules', file]);
  });

  describe('for requests', () => {
    const responses = (instance: string, route: string, status: string, perSecond: number) => ({
      series: `roster_confd_route_responses_total{instance="${instance}",service="s",route="${route}",class="${status}"}`,
      values: `0+${60 * perSecond}x20`,
    });
    const judged = (instance: string, route: string, perSecond: number) => ({
      series: `roster_confd_route_judged_responses_total{instance="${instance}",service="s",route="${route}"}`,
      values: `0+${60 * perSecond}x20`,
    });
    const series = [
      ...['a', 'b'].flatMap((instance) => [
        responses(instance, 'bad', '2xx', 3),
        responses(instance, 'bad', '5xx', 1),
        judged(instance, 'bad', 4),
        {
          series: `roster_confd_instance_failures_total{instance="${instance}",service="s",id="1"}`,
          values: '0+60x20',
        },
        { series: `roster_confd_traffic_findings{instance="${instance}",kind="instance"}`, values: '1x20' },
        { series: `roster_confd_traffic_findings{instance="${instance}",kind="route"}`, values: '0x20' },
      ]),
      { series: 'roster_confd_route_response_seconds_total{instance="a",service="s",route="bad"}', values: '0+120x20' },
      responses('a', 'good', '2xx', 1),
      responses('a', 'idle', '5xx', 0),
      responses('a', 'quiet', '5xx', 1 / 32),
      responses('a', 'gated', '4xx', 100),
      responses('a', 'gated', '5xx', 1),
      ...Object.entries({ good: 1, idle: 0, quiet: 1 / 32, gated: 1 }).map(([name, rate]) => judged('a', name, rate)),
    ];

    /** `expected` has the values by label set. */
    function checkQuery(promtool: string, expr: string, expected: Record<string, number>): void {
      const samples = Object.entries(expected).map(([labels, value]) => ({ labels: `{${labels}}`, value }));
      const queries = [{ expr, eval_time: '20m', exp_samples: samples }];
      const tests = [{ interval: '1m', input_series: series, promql_expr_test: queries }];
      const file = join(directory, 'request-tests');
      writeFileSync(file, JSON.stringify({ rule_files: [`${MONITORING_DIRECTORY}roster-rules.yaml`], tests }));
      execFileSync(promtool, ['test', 'rules', file]);
    }

    const route = (name: string) => `service="s",route="${name}"`;
    it.for<[string, Record<string, number>]>([
      [
        'Responses by route and status class',
        {
          [`${route('bad')},class="2xx"`]: 6,
          [`${route('bad')},class="5xx"`]: 2,
          [`${route('good')},class="2xx"`]: 1,
          [`${route('idle')},class="5xx"`]: 0,
          [`${route('quiet')},class="5xx"`]: 1 / 32,
          [`${route('gated')},class="4xx"`]: 100,
          [`${route('gated')},class="5xx"`]: 1,
        },
      ],
      [
        'Share of 5xx responses by route',
        { [route('bad')]: 0.25, [route('good')]: 0, [route('quiet')]: 1, [route('gated')]: 1 },
      ],
      ['Mean response time by route', { [route('bad')]: 0.5 }],
      ['Failures by instance', { 'service="s",id="1"': 2 }],
      ['Failing routes and instances', { 'kind="instance"': 1, 'kind="route"': 0 }],
    ])('combine the load balancers in the panel "%s"', ([title, expected], context) => {
      const { panels } = JSON.parse(readFileSync(`${MONITORING_DIRECTORY}roster-dashboard.json`, 'utf8'));
      const { targets } = panels.find((panel: { title: string }) => panel.title === title);
      checkQuery(requirePeers(context, 'promtool').promtool, targets[0].expr, expected);
    });

    it('alert on findings and on many errors, but not on a few errors of a quiet route', (context) => {
      const firing = 'ALERTS{alertname=~"RosterRequestsFailing|RosterRouteErrorsHigh",alertstate="firing"}';
      checkQuery(requirePeers(context, 'promtool').promtool, `count by (alertname, kind, route) (${firing})`, {
        'alertname="RosterRequestsFailing",kind="instance"': 2,
        'alertname="RosterRouteErrorsHigh",route="bad"': 1,
        'alertname="RosterRouteErrorsHigh",route="gated"': 1,
      });
    });
  });
});

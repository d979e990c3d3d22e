import { it } from 'vitest';
import { startCluster } from '../support/roster.ts';
import { followPage } from './pages.ts';

const CONFIRM_APPLY = { 'Apply ': 'y' };

it('the examples on the rosterctl page read, restore, export, import and watch keys', async () => {
  const cluster = await startCluster(3);
  const [a, b, c] = cluster.endpoints as [string, string, string];
  try {
    await followPage('docs/rosterctl.md', {
      endpoint: a,
      replace: {
        'a:2379,b:2379,c:2379': `${a},${b},${c}`,
        '"yesterday 18:00"': '$before',
        '--since 18:00': '--since 1h',
        '--since 14:00 --until 14:05': '--since 1h --until now',
      },
      steps: {
        'rosterctl put /app/port 8080': {
          expectedOutput: /^OK\n\/app\/port\n8080\n(?:.*\n){3}(?:\| 127.*\n){3}\+.*\n8080\n.*3 members/,
        },
        'rosterctl service list': {
          before: `mkdir services.d
printf '[[service]]\\nname = "web"\\nport = 8080\\n' > services.d/web.toml
roster registrator --log-level warn --no-docker --files services.d --hostname app-2 --ip 10.0.0.2 &
roster registrator --log-level warn --no-docker --files services.d --hostname app-1 --ip 10.0.0.1 &
rosterctl service wait web --healthy 2 > /dev/null`,
          expectedOutput:
            /^SERVICE .*\nweb +2\/2 +unchecked\nDraining app-2:web:8080.\nID .*\napp-1:web:8080 .* unchecked.*\napp-2:web:8080 .* draining .*kernel upgrade\n$/,
        },
        'rosterctl events': {
          expectedOutput:
            /web\/app-1:web:8080 \(10.0.0.1:8080\) registered\n[\s\S]* Drained web\/app-2:web:8080\n +by .*: kernel upgrade\n/,
        },
        'rosterctl put /app/port 9090': {
          expectedOutput:
            /^OK\nREVISION .*\n.* \(unverified\) {2}~ \/app\/port {2}"9090"\n +the proxy expects it\n(?:.*"8080"\n)+$/,
        },
        'rosterctl restore': {
          before: `rosterctl put /app/port 8080 > /dev/null
sleep 0.01
before=$(date -u +%FT%T.%3NZ)
sleep 0.01
rosterctl put /app/port 1 > /dev/null`,
          answers: { 'rosterctl restore': CONFIRM_APPLY },
          after: 'rosterctl get /app/port --print-value-only',
          expectedOutput: /1 to change, 0 to delete[\s\S]*\n8080\n$/,
        },
        'rosterctl export': {
          until: { 'rosterctl export': 'rosterctl put /app/port 1 && rosterctl put /app/test 1' },
          answers: { 'rosterctl import app.json --prune': CONFIRM_APPLY },
          after: 'rosterctl get --prefix /app/',
          expectedOutput: /1 to change[\s\S]*1 to change, 1 to delete[\s\S]*\n\/app\/port\n8080\n$/,
        },
        'rosterctl watch': {
          background: { 'rosterctl watch': `rosterctl put /app/port 9090 > /dev/null; grep 'is "9090"' $out` },
          after: 'finish',
          expectedOutput: /^PUT\n\/app\/port\n9090\n"\/app\/port" is "9090"\n/,
        },
      },
    });
  } finally {
    await cluster.stop();
  }
});

import { describe, expect, it } from 'vitest';
import { HaproxyCounter } from '../../../confd/traffic/haproxy-counter.ts';

const COLUMNS = 'pxname,svname,status,addr,hrsp_1xx,hrsp_2xx,hrsp_3xx,hrsp_4xx,hrsp_5xx,eresp,srv_abrt'.split(',');

type Row = Readonly<Record<string, string | number>>;

const server = (svname: string, cells: Row): Row => ({ pxname: 'web', svname, status: 'UP', addr: svname, ...cells });
const backend = (cells: Row): Row => server('BACKEND', cells);

/** The first reading, which only sets the baseline, is empty. */
function open() {
  const counter = new HaproxyCounter('unused');
  const read = (...rows: Row[]) => {
    const lines = [COLUMNS, ...rows.map((row) => COLUMNS.map((name) => row[name] ?? ''))];
    return counter.parse('Pid: 1', `# ${lines.map((cells) => cells.join(',')).join('\n')}`);
  };
  read();
  return read;
}

describe("a route's successes in HAProxy", () => {
  it("exclude the proxy's own rejections and redirects", () => {
    const counts = open()(
      server('a', { hrsp_2xx: 1, hrsp_3xx: 2, hrsp_4xx: 4, hrsp_5xx: 8 }),
      backend({ hrsp_2xx: 1, hrsp_3xx: 20, hrsp_4xx: 40, hrsp_5xx: 9 }),
    );
    expect(counts.get('web')).toMatchObject({ successes: 7, responses: { '3xx': 20, '4xx': 40, '5xx': 9 } });
  });

  it('include those of a server in maintenance, but not those of another backend', () => {
    const counts = open()(
      server('a', { pxname: 'other', hrsp_2xx: 4 }),
      backend({ pxname: 'other', hrsp_2xx: 4 }),
      server('a', { hrsp_2xx: 1 }),
      server('b', { hrsp_2xx: 2, status: 'MAINT' }),
      backend({ hrsp_2xx: 3 }),
    );
    expect(counts.get('web')?.successes).toBe(3);
  });

  it('include upgrades, but not interim responses', () => {
    const counts = open()(server('a', { hrsp_1xx: 6, hrsp_5xx: 5 }), backend({ hrsp_1xx: 1, hrsp_5xx: 5 }));
    expect(counts.get('web')?.successes).toBe(1);
  });

  it('count once if the backend counts a response later than its server', () => {
    const read = open();
    const ticks = [0, 5].map((ended) => read(server('a', { hrsp_2xx: 5 }), backend({ hrsp_2xx: ended })));
    expect(ticks.map((counts) => counts.get('web')?.successes)).toEqual([5, 0]);
  });
});

describe("an instance's broken responses in HAProxy", () => {
  it.each([
    ['before', { eresp: 5 }],
    ['after', { hrsp_2xx: 5, eresp: 5, srv_abrt: 5 }],
  ])('count as one failed request each if they break %s the header', (_, cells) => {
    const counts = open()(server('a', cells), backend({}));
    expect(counts.get('web')?.servers.get('a')).toMatchObject({ requests: 5, failures: { response: 5 } });
  });

  it('also count as a success if the header arrived in an earlier tick', () => {
    const read = open();
    const ticks = [0, 1].map((broken) =>
      read(server('a', { hrsp_2xx: 1, eresp: broken, srv_abrt: broken }), backend({})),
    );
    expect(ticks.map((counts) => counts.get('web')?.servers.get('a'))).toMatchObject([
      { requests: 1, failures: { response: 0 } },
      { requests: 1, failures: { response: 1 } },
    ]);
  });
});

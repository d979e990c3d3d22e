/** The `/v1/session/...` routes. */
import { type Context, Hono } from 'hono';
import { RequestError } from '../../../request-error.ts';
import { bodySizeLimit, readJson } from '../../http/body.ts';
import type { KeySelector } from '../access/transactions.ts';
import { consulJson } from '../protocol/views.ts';
import { SESSIONS_ROOT, sessionKey } from './entry.ts';
import {
  createKvErrorHandler,
  type KvRouteDeps,
  SharedReads,
  setIndex,
  validateReadParams,
  waitIfBlocking,
} from './route-helpers.ts';
import { type ConsulSession, toSessionView } from './session.ts';
import { checkSession, filterVisibleSessions } from './session-access.ts';

const ALL_SESSIONS: KeySelector = { key: SESSIONS_ROOT, isPrefix: true };
const READ_ROUTES = ['/session/list', '/session/info/*', '/session/node/*'];
const WRITE_ROUTES = ['/session/create', '/session/renew/*', '/session/destroy/*'];

export function createSessionRoutes({ root, sessions, sessionChanges, access, waits }: KvRouteDeps): Hono {
  const app = new Hono().basePath('/v1');
  const shared = new SharedReads();
  app.onError(createKvErrorHandler(root));
  app.use('/session/*', bodySizeLimit);
  app.on(['POST', 'PUT', 'DELETE'], READ_ROUTES, (context) => methodNotAllowed(context, 'GET'));
  app.on(['GET', 'POST', 'DELETE'], WRITE_ROUTES, (context) => methodNotAllowed(context, 'PUT'));
  for (const path of ['info', 'renew', 'destroy']) {
    app.all(`/session/${path}/`, (context) => context.text('Missing session', 400));
  }
  app.get('/session/node/', (context) => context.text('Missing node name', 400));
  const listSessions = async (context: Context, select: (session: ConsulSession) => boolean): Promise<Response> => {
    validateReadParams(context);
    const caller = await access.check(context, []);
    const wait = await waitIfBlocking(context, ALL_SESSIONS, sessionChanges, waits);
    const { sessions: all, revision } = await shared.read('', wait, () => sessions.list());
    const visible = await filterVisibleSessions(caller, all.filter(select));
    setIndex(context, revision, wait.index);
    return consulJson(context, visible.map(toSessionView));
  };

  app.get('/session/list', (context) => listSessions(context, () => true));
  app.get('/session/node/:node', (context) =>
    listSessions(context, ({ node }) => node.toLowerCase() === context.req.param('node').toLowerCase()),
  );
  app.get('/session/info/:id', async (context) => {
    const id = parseSessionId(context);
    validateReadParams(context);
    const caller = await access.check(context, []);
    const span = { key: sessionKey(id), isPrefix: false };
    const wait = await waitIfBlocking(context, span, sessionChanges, waits);
    const { session, revision } = await shared.read(id, wait, () => sessions.get(id));
    if (session !== undefined) await checkSession(caller, session, sessions, 'read');
    setIndex(context, revision, wait.index);
    return consulJson(context, session === undefined ? [] : [toSessionView(session)]);
  });
  app.put('/session/create', async (context) => {
    const caller = await access.checkWriter(context);
    const hasBody = (await context.req.text()).trim() !== '';
    return consulJson(context, { ID: await sessions.create(hasBody ? await readJson(context) : {}, caller) });
  });
  app.put('/session/renew/:id', async (context) => {
    const caller = await access.checkWriter(context);
    const id = parseSessionId(context);
    const { session } = await sessions.get(id);
    if (session !== undefined) await checkSession(caller, session, sessions, 'write');
    if (session === undefined || !(await sessions.renew(session)))
      throw new RequestError(404, `Session id '${id}' not found`);
    return consulJson(context, [toSessionView(session)]);
  });
  app.put('/session/destroy/:id', async (context) => {
    const caller = await access.checkWriter(context);
    const { session } = await sessions.get(parseSessionId(context));
    if (session !== undefined) {
      await checkSession(caller, session, sessions, 'write');
      await sessions.destroy(session, caller?.attribution);
    }
    return consulJson(context, true);
  });
  return app;
}

function parseSessionId({ req }: Context): string {
  const id = req.param('id')!;
  if (id.length === 36) return id;
  throw new RequestError(500, 'failed session lookup: index error: UUID must be 36 characters');
}

function methodNotAllowed(context: Context, allow: string): Response {
  return context.text(`method ${context.req.method} not allowed`, 405, { allow });
}

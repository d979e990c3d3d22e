/** The `/v1/session/...` routes. */
import { type Context, Hono } from 'hono';
import { Refusal } from '../../../request-error.ts';
import { limitBodies, readJson } from '../../http/body.ts';
import type { Span } from '../access/transactions.ts';
import { consulJson } from '../protocol/views.ts';
import { SESSIONS_ROOT, sessionKey } from './entry.ts';
import { answerKvError, checkRead, type KvParts, SharedReads, setIndex, waited } from './parts.ts';
import { type Session, sessionView } from './session.ts';
import { checkSession, visibleSessions } from './session-access.ts';

const ALL: Span = { key: SESSIONS_ROOT, isPrefix: true };
const READS = ['/session/list', '/session/info/*', '/session/node/*'];
const CHANGES = ['/session/create', '/session/renew/*', '/session/destroy/*'];

export function sessionRoutes({ root, sessions, sessionChanges, access, waits }: KvParts): Hono {
  const app = new Hono().basePath('/v1');
  const shared = new SharedReads();
  app.onError(answerKvError(root));
  app.use('/session/*', limitBodies);
  app.on(['POST', 'PUT', 'DELETE'], READS, (context) => refuseMethod(context, 'GET'));
  app.on(['GET', 'POST', 'DELETE'], CHANGES, (context) => refuseMethod(context, 'PUT'));
  for (const path of ['info', 'renew', 'destroy']) {
    app.all(`/session/${path}/`, (context) => context.text('Missing session', 400));
  }
  app.get('/session/node/', (context) => context.text('Missing node name', 400));
  const answer = async (context: Context, select: (session: Session) => boolean): Promise<Response> => {
    checkRead(context);
    const caller = await access.check(context, []);
    const wait = await waited(context, ALL, sessionChanges, waits);
    const { sessions: all, revision } = await shared.read('', wait, () => sessions.list());
    const visible = await visibleSessions(caller, all.filter(select));
    setIndex(context, revision, wait.index);
    return consulJson(context, visible.map(sessionView));
  };

  app.get('/session/list', (context) => answer(context, () => true));
  app.get('/session/node/:node', (context) =>
    answer(context, ({ node }) => node.toLowerCase() === context.req.param('node').toLowerCase()),
  );
  app.get('/session/info/:id', async (context) => {
    const id = idOf(context);
    checkRead(context);
    const caller = await access.check(context, []);
    const span = { key: sessionKey(id), isPrefix: false };
    const wait = await waited(context, span, sessionChanges, waits);
    const { session, revision } = await shared.read(id, wait, () => sessions.get(id));
    if (session !== undefined) await checkSession(caller, session, sessions, 'read');
    setIndex(context, revision, wait.index);
    return consulJson(context, session === undefined ? [] : [sessionView(session)]);
  });
  app.put('/session/create', async (context) => {
    const caller = await access.checkWriter(context);
    const hasBody = (await context.req.text()).trim() !== '';
    return consulJson(context, { ID: await sessions.create(hasBody ? await readJson(context) : {}, caller) });
  });
  app.put('/session/renew/:id', async (context) => {
    const caller = await access.checkWriter(context);
    const id = idOf(context);
    const { session } = await sessions.get(id);
    if (session !== undefined) await checkSession(caller, session, sessions, 'write');
    if (session === undefined || !(await sessions.renew(session)))
      throw new Refusal(404, `Session id '${id}' not found`);
    return consulJson(context, [sessionView(session)]);
  });
  app.put('/session/destroy/:id', async (context) => {
    const caller = await access.checkWriter(context);
    const { session } = await sessions.get(idOf(context));
    if (session !== undefined) {
      await checkSession(caller, session, sessions, 'write');
      await sessions.destroy(session, caller?.attribution);
    }
    return consulJson(context, true);
  });
  return app;
}

function idOf({ req }: Context): string {
  const id = req.param('id')!;
  if (id.length === 36) return id;
  throw new Refusal(500, 'failed session lookup: index error: UUID must be 36 characters');
}

function refuseMethod(context: Context, allow: string): Response {
  return context.text(`method ${context.req.method} not allowed`, 405, { allow });
}

import { render } from 'preact';
import { DEMO_MEMBER_NAME } from '../model/demo.ts';
import { App } from './app.tsx';
import { deferRendersWhilePressed } from './defer-renders.ts';
import { displayName } from './store/display-name.ts';
import { loadSession, session } from './store/session.ts';
import { trackUser } from './store/user.ts';
import { loadLanguage } from './text/text.ts';
import { applyTheme } from './theme.ts';
import './styles/tokens.css';
import './styles/base.css';
import './styles/controls.css';
import './styles/bar.css';
import './styles/parts.css';
import './styles/split.css';
import './styles/narrow.css';

applyTheme();
trackUser();
deferRendersWhilePressed();
await Promise.all([loadLanguage(), loadSession()]);
// The demo has a single user, so it does not ask for a display name.
if (session.value?.member === DEMO_MEMBER_NAME) displayName.value ??= 'guest';
render(<App />, document.body);

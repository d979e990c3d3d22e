import { render } from 'preact';
import { App } from './app.tsx';
import { loadSession } from './store/session.ts';
import { followUser } from './store/user.ts';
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
followUser();
await Promise.all([loadLanguage(), loadSession()]);
render(<App />, document.body);

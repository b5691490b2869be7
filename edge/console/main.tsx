// Starts the console. infra/console/build.ts bundles everything that this file imports.
import { render } from 'preact'
import { App } from './app/app.tsx'
import { followLocation } from './app/router.ts'
import { startSession } from './app/session.ts'
import { focusSearch } from './ui/index.ts'

// After a single sign-on the session restores the URL, so it starts first.
startSession()
followLocation()
addEventListener('keydown', focusSearch)
render(<App />, document.body.appendChild(document.createElement('div')))

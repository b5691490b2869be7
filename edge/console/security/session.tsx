// The login form and the account in the navigation. When a session ends, the form opens above the
// view, which keeps its URL and its input. Another person's login starts with fresh views.
import { Fragment, type ComponentChildren, type JSX } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { principalName } from '../../../src/security/identity.ts'
import { api, asApiError } from '../app/api.ts'
import { useAction, useLoad } from '../app/hooks.ts'
import { checkSession, hasLogin, isLeaving, isRefused } from '../app/session.ts'
import { logIn, logOut, useSession } from '../app/session.ts'
import { leaveForProvider, signOnError } from '../app/sign-on.ts'
import { useStore } from '../app/store.ts'
import { Button, ErrorNotice, Failure, Icon, Loading, Logo, Notice } from '../ui/index.ts'
import { Segmented, TextField, cut } from '../ui/index.ts'

/** The interval at which changed rights and an ended session are noticed. */
const CHECK_MS = 30_000

/** Shows the console, or the login form if the server needs one. */
export function SessionGate({ children }: { readonly children: ComponentChildren }): JSX.Element {
  const session = useSession()
  const refused = useStore(isRefused)
  const { error, reload } = useLoad(refused ? null : 'session', checkSession, { everyMs: CHECK_MS })
  useEffect(() => {
    const leftMs = (session?.expiresAtMs ?? Infinity) - Date.now()
    // The server's clock decides, so this only asks at the right time.
    const timer = leftMs > 0 && leftMs < CHECK_MS ? setTimeout(reload, leftMs + 100) : undefined
    return () => clearTimeout(timer)
  }, [session])
  if (useStore(isLeaving)) return <Loading />
  if (session !== null) {
    return (
      <>
        <Fragment key={session.principal}>{children}</Fragment>
        {refused && <LoginDialog />}
      </>
    )
  }
  return (
    <main class="entrance">
      {refused ? (
        <div class="card">
          <LoginForm title="Log in to Stratalog" />
        </div>
      ) : error ? (
        <div class="stack">
          <Failure error={error} onRetry={reload} />
          {hasLogin() && <Button onClick={logOut}>Log out</Button>}
        </div>
      ) : (
        <Loading />
      )}
    </main>
  )
}

/** Without `onCancel` the session has ended, and Escape does not close the dialog. */
function LoginDialog({ onCancel }: { readonly onCancel?: () => void }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const element = dialog.current
    element?.showModal()
    return () => element?.close()
  }, [])
  const onClose = (): void => {
    if (onCancel) onCancel()
    else if (dialog.current?.isConnected) dialog.current.showModal()
  }
  return (
    <dialog ref={dialog} class="dialog relogin" aria-label="Log in" onClose={onClose}>
      <LoginForm title={onCancel ? 'Log in to Stratalog' : 'Your session has ended'}>
        <Button onClick={onCancel ?? logOut}>{onCancel ? 'Cancel' : 'Log out'}</Button>
      </LoginForm>
    </dialog>
  )
}

const KINDS = [
  ['password', 'Password'],
  ['token', 'Key or token'],
] as const

function LoginForm(props: { title: string; children?: ComponentChildren }): JSX.Element {
  const last = useSession()
  const isKnown = last !== null && last.mechanism !== 'none'
  const hadPassword = isKnown && /^(PLAIN|SCRAM)/.test(last.mechanism)
  const [kind, setKind] = useState<'password' | 'token'>(
    isKnown && !hadPassword ? 'token' : 'password',
  )
  const [user, setUser] = useState(hadPassword ? principalName(last.principal ?? '') : '')
  const [password, setPassword] = useState('')
  const [token, setToken] = useState('')
  const { run, isBusy, error } = useAction(() =>
    logIn(kind === 'token' ? { token } : { user, password }),
  )
  const provider = useLoad('sign-on', (signal) =>
    api<{ issuer: string }>('/v1/sign-on', { signal, isPublic: true }),
  ).data
  const signOn = useAction(() => {
    signOnError.set(undefined)
    return leaveForProvider().catch((cause: unknown) => signOnError.set(asApiError(cause)))
  })
  const form = useRef<HTMLFormElement>(null)
  useEffect(() => {
    const fields = [...(form.current?.querySelectorAll('input') ?? [])]
    fields.find(({ value }) => value === '')?.focus()
  }, [kind])
  const submit = (event: Event): void => {
    event.preventDefault()
    run()
  }
  const secret = { type: 'password', required: true } as const
  return (
    <form ref={form} class="login" method="post" onSubmit={submit}>
      <h1>
        <Logo /> {props.title}
      </h1>
      {isKnown && <p class="quiet">Log in again to continue where you were.</p>}
      <ErrorNotice error={useStore(signOnError)} />
      {provider && (
        <>
          <Button kind="primary" busy={signOn.isBusy} onClick={signOn.run} title={provider.issuer}>
            Continue with single sign-on
          </Button>
          <p class="quiet or">or</p>
        </>
      )}
      <Segmented label="Credential" options={KINDS} value={kind} onChange={setKind} />
      {kind === 'password' ? (
        <>
          <TextField
            label="User"
            required
            autocomplete="username"
            value={user}
            onChange={setUser}
          />
          <TextField
            label="Password"
            {...secret}
            autocomplete="current-password"
            value={password}
            onChange={setPassword}
          />
        </>
      ) : (
        <TextField
          label="API key or token"
          {...secret}
          hint="A key of the gateway, or a token from your identity provider."
          value={token}
          onChange={setToken}
        />
      )}
      {!isSecureContext && (
        <Notice tone="warn">This page does not use HTTPS, so others can read what you send.</Notice>
      )}
      <ErrorNotice error={error} />
      <Button type="submit" kind={provider ? 'normal' : 'primary'} busy={isBusy}>
        Log in
      </Button>
      {props.children}
    </form>
  )
}

/** Names the person at the end of the navigation. */
export function Account(): JSX.Element | null {
  const { principal = null, mechanism } = useSession() ?? {}
  // A server that serves anonymous clients shows no login form that could tell of a failure.
  const [isAsking, setAsking] = useState(signOnError.get() !== undefined)
  if (principal === null) return null
  const name = mechanism === 'none' ? 'Anonymous' : cut(principalName(principal))
  return (
    <div class="account">
      <Icon name="user" />
      <span class="truncate" title={name}>
        {name}
      </span>
      {hasLogin() ? (
        <Button kind="quiet" small icon="logout" label="Log out" onClick={logOut} />
      ) : (
        <Button small onClick={() => setAsking(true)}>
          Log in
        </Button>
      )}
      {isAsking && !hasLogin() && <LoginDialog onCancel={() => setAsking(false)} />}
    </div>
  )
}

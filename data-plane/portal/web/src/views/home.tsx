// The list of APIs, and the error pages.
import { sentence, signInUrl } from "../client";
import { apiPath, guidePath, Link } from "../router";
import { usePortal } from "../state";
import { excerpt, Prose } from "../markdown";
import { Badge, Heading, Problem } from "../widgets";

export function HomeView() {
  const { catalog, account } = usePortal();
  return (
    <>
      <div class="intro">
        <Heading>{catalog.title}</Heading>
        <Prose text={catalog.description} title={catalog.title} />
      </div>
      <h2>APIs</h2>
      {catalog.apis.length === 0 && <p class="empty">{catalog.hasSignIn && !account.value ? "Sign in to see the APIs that are available to you." : "No APIs are published yet."}</p>}
      <ul class="cards">
        {catalog.apis.map((api) => (
          <li key={apiPath(api)} class="card linked">
            <h3>
              <Link to={apiPath(api)}>{api.title}</Link>
            </h3>
            <div class="row">
              {api.stage !== "$default" && <Badge>{api.stage}</Badge>}
              {api.version && <Badge>Version {api.version}</Badge>}
            </div>
            {api.description && <p class="excerpt">{excerpt(api.description)}</p>}
            <code class="muted bottom">{api.url}</code>
          </li>
        ))}
      </ul>
      {catalog.guides.length > 0 && (
        <>
          <h2>Guides</h2>
          <ul class="cards">
            {catalog.guides.map((guide) => <li key={guide.slug} class="card linked"><h3><Link to={guidePath(guide)}>{guide.title}</Link></h3></li>)}
          </ul>
        </>
      )}
      {catalog.hasSignIn && catalog.plans.length > 0 && <GettingStarted />}
    </>
  );
}

function GettingStarted() {
  return (
    <>
      <h2>Get started</h2>
      <ol class="steps">
        <li>
          <strong>Choose a plan</strong>
          <span>
            Sign in and subscribe to one of the <Link to="/plans">plans</Link>.
          </span>
        </li>
        <li>
          <strong>Create a key</strong>
          <span>
            Create an API key under <Link to="/account">My keys</Link>.
          </span>
        </li>
        <li>
          <strong>Call the API</strong>
          <span>
            Send the key in the <code>x-api-key</code> header.
          </span>
        </li>
      </ol>
    </>
  );
}

export function NotFoundView() {
  const { catalog, account } = usePortal();
  return (
    <>
      <Heading>Page not found</Heading>
      <p>
        This page does not exist, or its API is not published. <Link to="/">See all APIs</Link>
      </p>
      {catalog.hasSignIn && account.value === null && <p>Some APIs may be visible only after you <a href={signInUrl()}>sign in</a>.</p>}
      <Problem message={account.error} />
    </>
  );
}

export function SignInFailedView() {
  const reason = new URLSearchParams(document.cookie.replaceAll("; ", "&")).get("portal-error");
  return (
    <>
      <Heading>Sign-in failed</Heading>
      <Problem message={sentence(reason ?? "you are not signed in")} />
      <p>
        <a class="button primary" href={signInUrl("/")}>
          Sign in again
        </a>
      </p>
    </>
  );
}

import { render } from "preact";
import { useCallback, useLayoutEffect, useState } from "preact/hooks";
import type { Catalog } from "@gen/portal/v1/portal_pb";
import "../../../../common/web/design/tokens.css";
import "./style.css";
import "./reference.css";
import { applyBranding, Logo } from "./branding";
import { getAccount, getCatalog, messageOf, signInUrl, signOut } from "./client";
import { Prose } from "./markdown";
import { ApiView } from "./reference/api";
import { apiPath, guidePath, Link, useLocation } from "./router";
import { PortalContext, useLoaded, usePortal } from "./state";
import { AccountView } from "./views/account";
import { GuideView } from "./views/guide";
import { HomeView, NotFoundView, SignInFailedView } from "./views/home";
import { PlansView } from "./views/plans";
import { Loading, Problem } from "./widgets";

const keyValues = new Map<string, string>();

function App() {
  const catalog = useLoaded(getCatalog);
  if (catalog.value) return <Portal catalog={catalog.value} />;
  return <main class="page">{catalog.error ? <Problem message={catalog.error} retry={catalog.reload} /> : <Loading />}</main>;
}

function Portal({ catalog }: { catalog: Catalog }) {
  const url = useLocation();
  useLayoutEffect(() => applyBranding(catalog), [catalog]);
  const account = useLoaded(useCallback(async () => (catalog.hasSignIn ? getAccount() : null), [catalog]));
  return (
    <PortalContext.Provider value={{ catalog, account, keyValues }}>
      <a class="skip" href="#content">
        Skip to content
      </a>
      <Header path={url.pathname} />
      <View url={url} />
      {catalog.footer && <footer><Prose text={catalog.footer} /></footer>}
    </PortalContext.Provider>
  );
}

function Header({ path }: { path: string }) {
  const { catalog, account } = usePortal();
  const [error, setError] = useState<string>();
  return (
    <header class="top">
      <Link to="/" class="brand">
        <Logo catalog={catalog} />
        {catalog.title}
      </Link>
      <nav aria-label="Portal">
        <Link to="/" current={path === "/" || path.startsWith("/apis/")}>
          APIs
        </Link>
        {catalog.guides[0] && (
          <Link to={guidePath(catalog.guides[0])} current={path.startsWith("/guides/")}>
            Guides
          </Link>
        )}
        {catalog.plans.length > 0 && (
          <Link to="/plans" current={path === "/plans"}>
            Plans
          </Link>
        )}
        {catalog.hasSignIn && (
          <Link to="/account" current={path === "/account"}>
            My keys
          </Link>
        )}
        {catalog.links.map((link) => <a href={link.url}>{link.label}</a>)}
      </nav>
      <div class="user">
        <Problem message={error} />
        {account.value && <span class="user-name">{account.value.displayName}</span>}
        {(account.value || account.error) && <button onClick={() => signOut().catch((cause) => setError(messageOf(cause)))}>Sign out</button>}
        {catalog.hasSignIn && account.value === null && !account.error && (
          <a class="button" href={signInUrl(path === "/sign-in-failed" ? "/" : undefined)}>
            Sign in
          </a>
        )}
      </div>
    </header>
  );
}

function View({ url }: { url: URL }) {
  const { catalog } = usePortal();
  const path = url.pathname.replace("%24", "$");
  const api = catalog.apis.find((candidate) => apiPath(candidate) === path);
  if (api) return <ApiView key={path} api={api} query={url.searchParams} />;
  const guide = catalog.guides.find((candidate) => guidePath(candidate) === path);
  if (guide) return <GuideView key={path} guide={guide} />;
  const views = new Map([
    ["/", HomeView],
    ["/plans", PlansView],
    ["/account", catalog.hasSignIn ? AccountView : NotFoundView],
    ["/sign-in-failed", SignInFailedView],
  ]);
  const Current = views.get(path) ?? NotFoundView;
  return (
    <main id="content" class="page">
      <Current />
    </main>
  );
}

const root = document.getElementById("app");
if (root) render(<App />, root);

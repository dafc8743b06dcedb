import type { JsonObject } from "@bufbuild/protobuf";
import { useState } from "preact/hooks";
import { beginSingleSignOn, signIn, type SignInMethods } from "../api/session";
import { Text } from "../forms/controls";
import { Form } from "../forms/form";
import { useAction } from "../lib/query";
import { Button } from "../ui/basics";
import { ErrorNotice } from "../ui/states";

export function SignIn({ methods, previousError }: { methods: SignInMethods; previousError?: string }) {
  const [draft, setDraft] = useState<JsonObject>({});
  const action = useAction();
  const hint = <>An admin creates one with <code>sluice operator create</code>. The first admin's token is in the file <code>operator.token</code> in the first control node's data directory.</>;
  return (
    <Form draft={draft} setDraft={setDraft} onSubmit={() => action.run(() => signIn(String(draft.token)))}>
      <ErrorNotice error={action.error ?? (previousError ? new Error(previousError) : undefined)} />
      {methods.oidc && <><Button variant="primary" onClick={beginSingleSignOn}>Sign in with single sign-on</Button><p class="divider">or</p></>}
      <Text path="token" label="Operator token" secret required placeholder="slo_…" hint={hint} />
      <Button submit variant={methods.oidc ? undefined : "primary"} busy={action.busy}>Sign in with the token</Button>
    </Form>
  );
}

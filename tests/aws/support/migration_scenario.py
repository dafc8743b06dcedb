"""Random changes of keys and plans on both sides of a migration, and a model of the access that each run must preserve or remove.

The model knows nothing of the migration's records. A customer is the value of a key, and a grant is a pair of a customer and a stage.
"""

import random

STAGES = ("prod", "test")
CUSTOMERS_MAX = 12


class Configuration:
    """The keys and plans of one side, in the order in which the scenario created them, so that a seed repeats its choices."""

    def __init__(self, side, order):
        self.keys = sorted(side.client.get_api_keys(includeValues=True, limit=500)["items"], key=lambda key: key["value"])
        plans = sorted(side.client.get_usage_plans(limit=500)["items"], key=lambda plan: order.index(plan["id"]))
        self.stages = {plan["id"]: {one["stage"] for one in plan.get("apiStages", [])} for plan in plans}
        self.members = {plan: side.members(plan) for plan in self.stages}

    def plans_of(self, key):
        return [plan for plan, members in self.members.items() if key["id"] in members]

    def keys_of(self, plan):
        return [key for key in self.keys if key["id"] in self.members[plan]]

    def stages_of(self, key, without=None):
        return {stage for plan in self.plans_of(key) if plan != without for stage in self.stages[plan]}

    def grants(self):
        return {(key["value"], stage) for key in self.keys if key["enabled"] for stage in self.stages_of(key)}


class Scenario:
    def __init__(self, pair, seed):
        self.pair = pair
        self.random = random.Random(seed)
        self.plans = []
        self.customers = []
        self.created_here = set()
        self.revoked_here = set()
        self.enabled_here = set()
        self.changed_here = set()
        self.has_local_plan_changes = False
        for stages in (["prod"], ["prod", "test"], ["test"]):
            self.plans.append(pair.aws.create_plan(*stages))
        for plan in self.plans * 2:
            pair.aws.create_key(plan, value=self.new_customer())

    def new_customer(self):
        self.customers.append(f"value-of-the-customer-{len(self.customers):02}")
        return self.customers[-1]

    def read(self, side):
        return Configuration(side, self.plans)

    def change(self, side):
        """Makes one change. An action returns false if it does not apply to the chosen key and plan."""
        actions = [self.create_key, self.delete_key, self.toggle_key, self.describe_key, self.toggle_membership, self.move_key, self.move_key]
        plan_actions = [self.toggle_stage, self.move_stage, self.replace_plan, self.describe_plan]
        aws_actions = [self.recreate_key, self.recreate_key, self.deploy] if side is self.pair.aws else []
        state = self.read(side)
        while state.keys and state.stages:
            action = self.random.choice(actions + plan_actions + aws_actions)
            key = self.random.choice(state.keys)
            plan = self.random.choice(list(state.stages))
            if action(side, state, key, plan) is False:
                continue
            print("aws" if aws_actions else "local", action.__name__, key["value"], key["id"], plan)
            if side is self.pair.local and action in plan_actions:
                self.has_local_plan_changes = True
            elif side is self.pair.local:
                self.changed_here.add(self.customers[-1] if action == self.create_key else key["value"])
            return

    def create_key(self, side, state, key, plan):
        if len(self.customers) >= CUSTOMERS_MAX:
            return False
        side.create_key(plan, value=self.new_customer())
        if side is self.pair.local:
            self.created_here.add(self.customers[-1])

    def delete_key(self, side, state, key, plan):
        if len(state.keys) <= 3:
            return False
        side.delete_key(key)
        if side is self.pair.local:
            self.revoked_here.add(key["value"])

    def recreate_key(self, side, state, key, plan):
        side.recreate_key(key, *self.random.choice([state.plans_of(key), [plan]]))

    def toggle_key(self, side, state, key, plan):
        side.set_key(key, enabled=str(not key["enabled"]).lower())
        if side is self.pair.local and not key["enabled"]:
            self.revoked_here.discard(key["value"])
            self.enabled_here.add(key["value"])
        # Disabling a key that was enabled here may only undo that change, which no run can see.
        elif side is self.pair.local and key["value"] not in self.enabled_here:
            self.revoked_here.add(key["value"])

    def describe_key(self, side, state, key, plan):
        side.set_key(key, description=str(self.random.random()))

    def toggle_membership(self, side, state, key, plan):
        if plan in state.plans_of(key):
            return side.leave(key, plan)
        return not state.stages[plan] & state.stages_of(key) and side.join(key, plan)

    def move_key(self, side, state, key, plan):
        if plan in state.plans_of(key):
            return False
        for old in state.plans_of(key):
            side.leave(key, old)
        side.join(key, plan)

    def toggle_stage(self, side, state, key, plan):
        stage = self.random.choice(STAGES)
        if any(stage in state.stages_of(member, without=plan) for member in state.keys_of(plan)):
            return False
        side.edit_stages(plan, "remove" if stage in state.stages[plan] else "add", stage)

    def move_stage(self, side, state, key, plan):
        """Moves a stage to a new plan, which also gets the keys."""
        if not state.stages[plan] or len(state.stages) >= 6:
            return False
        stage = self.random.choice(sorted(state.stages[plan]))
        side.edit_stages(plan, "remove", stage)
        self.create_plan(side, [stage], state.keys_of(plan))

    def replace_plan(self, side, state, key, plan):
        side.delete_plan(plan)
        self.create_plan(side, sorted(state.stages[plan]), state.keys_of(plan))

    def create_plan(self, side, stages, keys):
        self.plans.append(side.create_plan(*stages))
        for key in keys:
            side.join(key, self.plans[-1])

    def describe_plan(self, side, state, key, plan):
        side.set_plan(plan, description=str(self.random.random()))

    def deploy(self, side, state, key, plan):
        side.add_route(f"route{self.random.getrandbits(32)}")
        side.deploy(self.random.choice(STAGES))

    def served(self, grants=None):
        """Returns the grants for which the target's data node accepts a request."""
        grants = [(value, stage) for value in self.customers for stage in STAGES] if grants is None else grants
        return {(value, stage) for value, stage in grants if self.pair.local.status({"value": value}, f"/{stage}/keyed") == 200}


class Expectation:
    """The rules for the next run, derived from the state before it."""

    def __init__(self, scenario):
        self.scenario = scenario
        self.aws = scenario.read(scenario.pair.aws)
        local = scenario.read(scenario.pair.local)
        scenario.pair.admin.wait_until_served()
        self.before = scenario.served()
        assert self.before == local.grants()
        for name, state in [("aws", self.aws), ("local", local)]:
            print(f"  {name}:", state.stages, [(key["value"][-2:], key["id"], key["enabled"], state.plans_of(key)) for key in state.keys])
        self.valid = self.before & self.aws.grants()
        for key in (key for key in local.keys if key["value"] in scenario.created_here):
            # Such a key still loses a stage that AWS removes from its plan.
            self.valid |= self.before & {(key["value"], stage) for plan in local.plans_of(key) for stage in self.aws.stages.get(plan, ())}
        self.deleted = set(scenario.customers) - scenario.created_here - {key["value"] for key in self.aws.keys}
        disabled = {key["value"] for key in self.aws.keys if not key["enabled"]}
        self.disabled = disabled - scenario.enabled_here
        self.revoked_here = set(scenario.revoked_here)
        # Once both sides have disabled a key, enabling it on AWS is an ordinary change.
        scenario.revoked_here -= disabled & {key["value"] for key in local.keys}

    def check_step(self):
        """Checks the rules that hold at every moment."""
        served = self.scenario.served()
        assert self.valid <= served, f"valid keys lost access: {self.valid - served}"
        gained = {value for value, _ in served - self.before} & (self.deleted | self.disabled | self.revoked_here)
        assert not gained, f"revoked keys gained access: {gained}"

    def check_end(self, report):
        """Checks the rules that hold after a run which could read everything, even if it reports conflicts."""
        served = self.scenario.served()
        remaining = {value for value, _ in served} & (self.deleted | self.disabled)
        assert not remaining, f"keys that AWS revoked still have access: {remaining}\n{report.text}"
        if self.scenario.has_local_plan_changes:
            return
        assert report.status == 0 or self.scenario.changed_here, report.text
        differing = {value for value, _ in served ^ self.aws.grants()} - self.scenario.changed_here
        assert report.status != 0 or not differing, f"keys without local changes differ from AWS: {differing}\n{report.text}"

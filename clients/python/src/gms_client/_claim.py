"""A claim at one member, as docs/reference/clients.md describes it."""

from __future__ import annotations

import math
import sys
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from ._cluster import Cluster
from ._endpoint import Endpoint, Json, OnSent, Pin
from ._errors import GmsError, Refused, Unavailable
from ._failover import PAUSE_MIN, log
from ._grant import Grant
from ._priority import Priority
from ._proof import proof_at
from ._system import Notifier, now

# Long enough for a free name's offer. Short, because nobody can close a claim before its id arrives.
_OPEN_WAIT_MS = 50
# Most locks are released sooner than this, which saves them a poll and a second connection.
_LOCK_POLL_DELAY = 0.05
# With a tiny member timeout, a slow answer is still better than none.
_TIMEOUT_MIN = 0.25


class Claim:
    """Opens a claim. Either `keep` or the session renews it. Any thread may take, release or withdraw."""

    def __init__(
        self, cluster: Cluster, endpoint: Endpoint, request: Json, grace: float, *, proof: bool
    ) -> None:
        self._cluster = cluster
        self._endpoint = endpoint
        self._grace = grace
        self._is_role = "role" in request
        self._is_lock = "lock" in request
        self._is_single = "shards" not in request
        self._pin = Pin()
        self.priority = Priority()
        self._state = _open(endpoint, request, self._pin, proof=proof)
        self.id: str = self._state["id"]
        self._path = f"/v1/claims/{self.id}"
        # Most locks are gone before joining would pay.
        self._joins_at = now() + self._interval() if self._is_lock else -math.inf
        self._is_shared = False
        self._is_lost = False
        # Shards whose work has stopped, and the lock of the thread that tells the member.
        self._returned: deque[Grant] = deque()
        self._returning = threading.RLock()
        # Guards the fields below. Reentrant, because a signal handler may close the client.
        self._lock = threading.RLock()
        # Each role's last turn stays here, so that a late answer can't revive it.
        self._grants: dict[str, Grant] = {}
        self._untaken: list[Grant] = []
        self._in_use: set[Grant] = set()
        # The last turn that the application took in each role.
        self._taken: dict[str, Grant] = {}
        # Of the turns and offers that were not given back.
        self._secrets: dict[tuple[str, int], str] = {}
        self._grace_ends = math.inf
        self._is_withdrawn = False
        self._is_closed = False
        self._withdrawn = Notifier()
        self._note_secrets()
        self.session = cluster.session_at(endpoint, self._pin)
        self.session.open_claims.add(self)

    def keep(self, report: Callable[[Unavailable | None], None]) -> bool:
        """Renews until the claim is over, or returns True if it should join the session.

        After each renewal, reports the obstacle to a first turn.
        """
        while not self._is_over():
            try:
                self._ask("/renew", {"turns": self.named()})
                report(self.obstacle())
                self._release_unused()
                if not any(map(self._is_offer, self._state["turns"])):
                    if now() > self._joins_at and self.session.is_worth_joining() and not self.needs_thread():
                        return True
                    self._wait_for_news()
            except GmsError as error:
                if isinstance(error, Refused) and error.status == 410:
                    self.lose()
                    break
                # Only this member can extend running turns, so stay until their time is up.
                if not self.running() or (isinstance(error, Refused) and error.code):
                    raise
                self._sleep(max(PAUSE_MIN, self._interval() / 10))
        return False

    def set_shared(self, is_shared: bool) -> None:
        self._is_shared = is_shared
        for grant in self._grants.values():
            grant.changed.set_watched(is_shared)

    def needs_thread(self) -> bool:
        """Whether there is more to do than the session does. Also wakes the waiters of a lost turn."""
        for grant in self._in_use.copy():
            grant.wake_if_short()
        has_unused = not self._is_withdrawn and not all(map(self._is_usable, self._untaken.copy()))
        return has_unused or self._is_over()

    def lose(self) -> None:
        """Ends all turns, because the member does not know the claim."""
        # A lock's holder gets an exception instead.
        warns = not self._is_withdrawn and not self._is_lock
        self._is_lost = True
        for grant in self._grants.values():
            grant.end()
        if warns:
            outage = Unavailable(f"{self._endpoint.address}: the member has dropped the claim")
            self._cluster.warn_of_outage(outage, is_new_to_caller=True)

    def take(self) -> Grant | None:
        """Hands a turn to the application, which must release it."""
        with self._lock:
            grant = next(filter(self._is_due, self._untaken), None)
            if grant:
                grant.taken_at, self._taken[grant.role] = now(), grant
                self._in_use.add(grant)
                self._untaken.remove(grant)
            # Checked last, because a signal handler may have withdrawn the claim meanwhile.
            return None if self._is_closed else grant

    def has_untaken(self) -> bool:
        return bool(self._untaken)

    def ask_to_stop(self) -> None:
        with self._lock:
            for grant in self._grants.values():
                grant.ask_to_stop()

    def withdraw(self, released: Grant | None = None) -> None:
        """Takes no more turns, and asks all work to stop. Closes the claim once no turn is in use (cl-3)."""
        with self._lock:
            self._grace_ends = min(self._grace_ends, now() + self._grace)
            if not self._is_single and not self._grace:
                self._refuse_threads()
            self._is_withdrawn = True
            # In the same step, so that the releasing thread is the one that waits for the member.
            self._in_use -= {released}
            self.ask_to_stop()
            closes = not self._in_use and not self._is_closed
            self._is_closed |= closes
        if closes:
            self.session.open_claims.discard(self)
            self._give_back(None)
        self._withdrawn.notify()

    def _release(self, grant: Grant) -> None:
        # At exit, Python may have stopped another thread while it held the lock.
        if sys.is_finalizing() or grant not in self._in_use:
            return
        with self._lock:
            goes_on = not (self._is_single or self._is_withdrawn)
            if goes_on:
                self._in_use.discard(grant)
        if goes_on:
            self._return_shard(grant)
        else:
            self.withdraw(grant)

    def _return_shard(self, grant: Grant) -> None:
        """Releases a shard, together with all that stop while an earlier release is under way.

        Each release makes the member list all turns again, so single ones would cost their square.
        """
        self._returned.append(grant)
        with self._returning:
            grants = []
            with suppress(IndexError):
                while True:
                    grants.append(self._returned.popleft())
            if grants:
                self._give_back(grants)

    def _release_unused(self) -> None:
        """Gives back turns that were lost or asked for before the application took them."""
        with self._lock:
            # A withdrawn claim would only be offered them again.
            if self._is_withdrawn:
                return
            unused = [grant for grant in self._untaken if not self._is_usable(grant)]
            for grant in unused:
                self._untaken.remove(grant)
                grant.end()
        if unused and not self._is_single:
            self._give_back(unused)

    def _give_back(self, grants: list[Grant] | None) -> None:
        """Releases turns, or closes the claim. Their work must have stopped (cl-3)."""
        if grants is None:
            with self._lock:
                keys = list(self._secrets)
        else:
            # Without the lock, because a signal handler may hold it while it waits for `_returning`.
            keys = [(grant.role, grant.token) for grant in grants]
        stopped = [
            {"role": role, "token": token, "secret": secret}
            for role, token in keys
            if (secret := self._secrets.pop((role, token), None))
        ]
        verb, body = ("close", {}) if grants is None else ("release", {"turns": list(map(_name, grants))})
        # A closing client waits for a frozen member once, not once for each claim.
        if self._endpoint.failed_at <= self._endpoint.closed_at:
            try:
                # Otherwise the cluster would take the role as finished, and not miss it.
                if self._is_role and any(it.has_failed for it in self._taken.values()):
                    with suppress(Refused):
                        self._request("/report", {"failing": True}, wait=0)
                if not self._request(f"/{verb}", body, wait=self._interval()).get("unknown_claim"):
                    return
            except GmsError as error:
                log.debug("could not %s a claim: %s", verb, error)
        if stopped:
            self._cluster.release_anywhere(stopped, expires=now() + 5 * self._interval())

    def named(self) -> list[Json]:
        """The running turns and the offers."""
        return [{"role": it["role"], "token": it["token"]} for it in self._state["turns"] if self._wants(it)]

    def lacks_time(self) -> bool:
        return any(turn.get("valid_for_ms") is None and self._wants(turn) for turn in self._state["turns"])

    def pause(self) -> float:
        """Seconds until the next renewal."""
        halves = [(grant.remaining() - self._margin()) / 2 for grant in self.running()]
        return max(PAUSE_MIN, min([self._interval(), *halves]))

    def timeout(self) -> float:
        return max(self._interval(), _TIMEOUT_MIN)

    def _wait_for_news(self) -> None:
        renew_at = now() + self.pause()
        if self._is_lock and self.running():
            self._sleep(min(_LOCK_POLL_DELAY, renew_at - now()))
        wait = renew_at - now()
        if wait > 0 and not self._is_over():
            self._ask(f"?after={self._state['version']}&wait_ms={round(wait * 1000)}", None, wait)

    def _ask(self, suffix: str, body: Json | None, wait: float = 0) -> None:
        """Sends a request that returns the claim, and applies the answer."""
        sent = now()
        state = self._request(suffix, body, wait, on_sent=lambda: self.priority.rest(wait))
        self.priority.end_rest()
        self.apply(state, sent)

    def apply(self, state: Json, sent: float) -> None:
        self._state = state
        listed = {(turn["role"], turn["token"]): turn for turn in self._state["turns"]}
        with self._lock:
            self._note_secrets()
            new = [
                Grant(turn, sent, self._margin(), self._release, self.priority)
                for turn in listed.values()
                if turn.get("valid_for_ms") is not None and self._is_offer(turn)
            ]
            for grant in self.running() + new:
                if turn := listed.get((grant.role, grant.token)):
                    grant.update(turn, sent)
                    grant.changed.set_watched(self._is_shared)
                    # Nobody continues the work of a lock, so its holder finishes.
                    if grant.handover_asked and not self._is_lock:
                        grant.ask_to_stop()
                else:
                    grant.end()
            self._grants.update((grant.role, grant) for grant in new)
            self._untaken += new

    def extend(self, valid_for_ms: int | None, sent: float) -> None:
        """Gives more time to the turns that got some when the session last showed this claim."""
        for turn in self._state["turns"]:
            if turn.get("valid_for_ms") is not None and (grant := self._grant_of(turn)):
                grant.extend(valid_for_ms, sent)

    def _note_secrets(self) -> None:
        for turn in self._state["turns"]:
            if turn.get("secret") and self._is_offer(turn):
                self._secrets[turn["role"], turn["token"]] = turn["secret"]

    def _request(self, suffix: str, body: Json | None, wait: float, on_sent: OnSent = None) -> Json:
        return self._endpoint.request(self._path + suffix, body, wait + self.timeout(), self._pin, on_sent)

    def _grant_of(self, turn: Json) -> Grant | None:
        last = self._grants.get(turn["role"])
        return last if last and last.token == turn["token"] else None

    def _wants(self, turn: Json) -> bool:
        return grant.remaining() > 0 if (grant := self._grant_of(turn)) else self._is_offer(turn)

    def obstacle(self) -> Unavailable | None:
        code = self._state.get("obstacle")
        if self._state["turns"] or not code:
            return None
        return Unavailable(f"{self._endpoint.address}: {code}: {self._state.get('obstacle_detail')}", code)

    def _is_offer(self, turn: Json) -> bool:
        last = self._grants.get(turn["role"])
        return last is None or (not self._is_single and turn["token"] > last.token)

    def _is_usable(self, grant: Grant) -> bool:
        return not self._is_withdrawn and grant.active_for() > 0

    def _is_due(self, grant: Grant) -> bool:
        last = self._taken.get(grant.role)
        return self._is_usable(grant) and not (last and last.pause())

    def _refuse_threads(self) -> None:
        with self._lock:
            for grant in self._grants.values():
                grant.refuse_threads()

    def _is_over(self) -> bool:
        if self._is_lost:
            return True
        if self._is_single:
            return self._is_closed or (bool(self._grants) and not self.running())
        if not self._is_withdrawn:
            return False
        # Renewing some shards keeps this client a candidate for its whole share, so only work justifies it.
        if now() < self._grace_ends and not self._in_use.isdisjoint(self.running()):
            return False
        # First, because a thread that began after the last renewal would outlive its shard.
        self._refuse_threads()
        return not any(grant.has_threads() for grant in self.running())

    def running(self) -> list[Grant]:
        return [grant for grant in self._grants.values() if grant.remaining()]

    def _interval(self) -> float:
        return float(self._state["renew_within_ms"]) / 1000

    def _margin(self) -> float:
        """How long before its deadline a turn stops being active."""
        return self._interval() / 2

    def _sleep(self, seconds: float) -> None:
        self.priority.rest(seconds)
        self._withdrawn.sleep(seconds, unless=self._is_over)


def _open(endpoint: Endpoint, request: Json, pin: Pin, *, proof: bool) -> Json:
    wait = endpoint.member_timeout() / 2 if request.get("try") else _OPEN_WAIT_MS / 1000
    proof_id = None
    # A restarted member has forgotten the proof, so the second attempt sends a new one.
    for _ in range(2):
        if proof and endpoint.socket_path:
            proof_id = proof_at(endpoint).id(endpoint, unknown=proof_id)
        fields = {**request, "wait_ms": _OPEN_WAIT_MS, "proof": proof_id}
        body = {field: value for field, value in fields.items() if value is not None}
        try:
            return endpoint.request("/v1/claims", body, wait + endpoint.timeout, pin)
        except Refused as refusal:
            if refusal.status == 404:
                raise Refused(f"{endpoint.address} serves no clients; is this a member?", 404) from None
            if refusal.status != 410:
                raise
    raise Unavailable(f"{endpoint.address}: the member dropped the new claim")


def _name(grant: Grant) -> Json:
    return {"role": grant.role, "token": grant.token}

"""Follows the member list through any outage, and hands out only current lists."""

from __future__ import annotations

from urllib.parse import quote

from ._cluster import Cluster
from ._endpoint import Endpoint, Json
from ._errors import GmsError, Refused, Unavailable
from ._view import Member, members_in
from ._worker import Worker

# A frozen member is noticed after this wait plus the client's timeout.
_WAIT_SECONDS = 2
# Members before 0.1.6 can't wait for a change.
_POLL_SECONDS = 0.25


class MemberWatch(Worker):
    """Keeps the newest list. The application waits on `changed` while `poll` is positive, then takes it."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster, "the member list")
        self._answer: Json = {}
        self._current: list[Member] | None = None
        self._taken: list[Member] | None = None

    def poll(self) -> float:
        return self._time_left(is_ready=self._current not in (None, self._taken))

    def take(self) -> list[Member] | None:
        current = self._current
        if self._is_closed or current is None or current == self._taken:
            return None
        self._taken = current
        return list(current)

    def _use_member(self, endpoint: Endpoint) -> None:
        try:
            self._answer = self._ask(endpoint)
        except GmsError:
            # A slow reader must not get this list long after it was current.
            self._current = None
            raise
        self._current = members_in(self._answer)
        self._report(None)
        self.changed.notify()
        if not self._answer["version"]:
            self.changed.sleep(_POLL_SECONDS, unless=lambda: self._is_closed)

    def _ask(self, endpoint: Endpoint) -> Json:
        last, path = self._answer, "/v1/members"
        if self._current and last["version"]:
            path += f"?after={quote(last['version'])}&wait_ms={_WAIT_SECONDS * 1000}"
        try:
            answer = endpoint.request(path, None, _WAIT_SECONDS + endpoint.timeout)
        except Refused as refusal:
            if refusal.status != 404:
                raise
            answer = {**endpoint.request("/v1/view"), "version": ""}
            if answer["state"] != "member" or answer.get("stale"):
                raise Unavailable(f"{endpoint.address}: the member has no current list") from None
        if last and answer["cluster_id"] == last["cluster_id"] and answer["token"] < last["token"]:
            raise Unavailable(f"{endpoint.address}: the member's list is older than the last one")
        return answer

    def _leave_member(self) -> None:
        """The request ends by itself, and the application does not wait for it."""

    def _outlasts_outages(self) -> bool:
        return True

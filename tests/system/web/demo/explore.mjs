// Follows the visible links and operates the visible controls of the demonstration. record.mjs uses
// this to find the requests that the page can make, and the test to check that they have answers.

/// Runs in the browser. See explore().
async function exploreInPage([isExhaustive, unlinkedRoutes]) {
  let pending = 0;
  let activity = 0;
  const { fetch } = window;
  window.fetch = (...args) => {
    ++pending;
    return fetch(...args).finally(() => (--pending, ++activity));
  };
  new MutationObserver(() => ++activity).observe(document.body, {
    attributes: true,
    childList: true,
    subtree: true,
  });
  const visible = (selector) =>
    [...document.querySelectorAll(selector)].filter((element) => element.checkVisibility());
  const fail = (problem) => {
    throw new Error(`${location.hash}: ${problem}`);
  };

  /// Waits for a frame without activity. Preact runs effects in a timer after each frame.
  async function settle() {
    const isLoading = () => visible('.placeholder').some((p) => p.textContent === 'Loading…');
    for (let before = -1; before !== activity || pending > 0 || isLoading();) {
      before = activity;
      for (const wait of [requestAnimationFrame, setTimeout, setTimeout])
        await new Promise((resolve) => wait(resolve));
      for (const notice of visible('#unrecorded')) fail(`no answer to ${notice.title}`);
    }
    for (const error of visible('.placeholder.error')) fail(error.textContent);
    for (const field of visible('input:not([type=checkbox]), select, textarea'))
      fail(`free input is offered: ${field.outerHTML}`);
  }

  const queue = [...unlinkedRoutes];
  const known = new Set();
  const isNew = (key) => !known.has(key) && known.add(key);
  function addLinks() {
    for (const { hash } of visible('a[href]')) {
      const [view, query] = hash.split('?');
      const fields = new URLSearchParams(query);
      if (!isExhaustive) {
        if (isNew(`${view} ${[...fields.keys()].sort()}`)) queue.push(hash);
        continue;
      }
      // The requests of a change's panel do not depend on the view, so use a small view.
      const routes = fields.has('change') ? [`#/compare?change=${fields.get('change')}`] : [];
      fields.delete('change');
      fields.sort();
      queue.push(...[...routes, `${view}?${fields}`].filter(isNew));
    }
  }

  async function operateControls() {
    const closed = visible('details:not([open]) > summary');
    closed.forEach((summary) => summary.click());
    if (closed.length > 0) await settle();
    addLinks();
    const [view] = location.hash.split('?');
    for (const control of visible('main :is(button, input)')) {
      const label = control.className || control.ariaLabel || control.textContent || control.type;
      if (!isNew(`${view} ${label}`)) continue;
      control.click();
      await settle();
      addLinks();
    }
  }

  await settle();
  addLinks();
  for (const route of queue) {
    if (location.hash !== route) {
      location.replace(route);
      await new Promise((resolve) => addEventListener('hashchange', resolve, { once: true }));
    }
    await settle();
    await operateControls();
  }
  window.fetch = fetch;
  return queue;
}

/// Visits every reachable route if `isExhaustive` is set, and otherwise one for each combination of
/// a view and field names. Clicks each kind of control in each view. Returns the routes. Throws if
/// a request has no answer, or if the page shows an error or a field for free input. Also visits
/// `unlinkedRoutes`.
export async function explore(page, isExhaustive, unlinkedRoutes = []) {
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  for (const selector of ['.state.repository', '#vm-problems'])
    await page.waitForSelector(selector);
  return page.evaluate(exploreInPage, [isExhaustive, unlinkedRoutes]);
}

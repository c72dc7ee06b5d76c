// The entry point of the demonstration. It replaces the server with its recorded answers, and then
// starts the web UI.
import { findAnswer } from './answers.js';

// The session of `vxs -R REPOSITORY web`. Browsers may deny a local file the real storage.
const session = { token: 'none', copy: '1' };
Object.defineProperty(window, 'sessionStorage', {
  value: { getItem: (key) => session[key] ?? null },
});

/// A request without an answer stays pending, because any result would be false. Until the page
/// cancels it, a notice replaces the view.
const unanswered = new Set();
function reportUnanswered(url, signal) {
  const notice = document.querySelector('#unrecorded');
  const request = { url };
  const update = () => {
    notice.hidden = unanswered.size === 0;
    notice.title = [...unanswered].map((each) => each.url).join('\n');
  };
  signal?.throwIfAborted();
  unanswered.add(request);
  update();
  return new Promise((_, reject) =>
    signal?.addEventListener('abort', () => {
      unanswered.delete(request);
      update();
      reject(signal.reason);
    }),
  );
}

window.fetch = async (url, { signal }) => {
  const finiteUrl = url.replace('&follow=1', '');
  const answer = (await findAnswer(finiteUrl)) ?? (await reportUnanswered(url, signal));
  const body = new ReadableStream({
    start(controller) {
      controller.enqueue(new TextEncoder().encode(answer.text));
      if (url === finiteUrl) return controller.close();
      // Like the server, show that the connection is alive.
      const timer = setInterval(() => controller.enqueue(new TextEncoder().encode('\n')), 3000);
      signal.addEventListener('abort', () => clearInterval(timer));
    },
  });
  return { status: answer.status, headers: new Headers(), body };
};

// The histogram is worth showing, but it cannot select a time range.
new MutationObserver(() =>
  document.querySelector('.histogram .columns:not([inert])')?.setAttribute('inert', ''),
).observe(document.body, { childList: true, subtree: true });

if (location.hash === '') location.replace(document.querySelector('#recording a').hash);
import('./app.js');

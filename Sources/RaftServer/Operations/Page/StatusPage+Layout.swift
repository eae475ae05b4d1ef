extension StatusPage {
  /// The elements that the script fills.
  static let markup = #"""
    <main>
    <header>
      <h1>raftnode <span id="title"></span></h1>
      <nav hidden id="tabs"><a href="#" id="to-cluster">Cluster</a><a href="#keys" id="to-keys">Keys</a></nav>
      <span id="user" class="soft"></span><button hidden id="login">Log in</button>
    </header>
    <div class="card" id="banner"><p id="state" role="status">Loading…</p><p id="spare" class="soft"></p></div>
    <div id="cluster">
      <dl id="facts" class="card"></dl>
      <section class="card"><h2>Nodes</h2><div class="scroll"><table id="members"></table></div>
        <p id="hint" class="note"></p></section>
      <div class="bar"><h2>History</h2><span id="moment" class="soft"></span>
        <nav id="spans"><button value="5">5 min</button><button value="15">15 min</button><button value="60">1 hour</button></nav>
      </div>
      <div id="charts"></div>
      <div class="pair">
        <section class="card"><h2>Recent events</h2><div class="scroll short" tabindex="0"><table id="events"></table></div></section>
        <section hidden class="card store"><h2>Namespaces</h2><dl id="counts"></dl>
          <div class="scroll shorter"><table id="namespaces"></table></div></section>
        <section hidden class="card store"><h2>Slow commands <span>at this node</span></h2><table id="slow"></table></section>
        <section hidden class="card store"><h2>Busiest clients <span>of this node</span></h2><table id="clients"></table></section>
      </div>
    </div>
    <div hidden id="browser">
      <form id="search" class="card">
        <label>Namespace<input id="namespace" list="known" placeholder="default" autocomplete="off" spellcheck="false"></label>
        <label>Pattern<input id="match" placeholder="user:*" autocomplete="off" spellcheck="false"></label>
        <datalist id="known"></datalist><button>Find</button>
      </form>
      <div class="pair">
        <section class="card"><h2>Keys <span>read-only</span></h2><div class="scroll tall"><table id="found"></table></div>
          <button hidden id="more-keys">Next keys</button></section>
        <section hidden class="card" id="opened"><h2 id="key" class="data"></h2><p id="about" class="soft"></p>
          <div class="scroll tall" tabindex="0"><table id="value"></table></div><button hidden id="more-value">Next part</button></section>
      </div>
    </div>
    </main>
    <template id="chart"><figure class="card"><figcaption><h3></h3><span class="top"></span></figcaption>
      <svg viewBox="0 0 360 100" preserveAspectRatio="none" aria-hidden="true">
        <path class="rules" d="M0 0H360M0 50H360M0 100H360"/><path class="marks"/><path class="pointer"/><g></g>
      </svg><div class="axis"><span></span><span>now</span></div><ul></ul></figure></template>
    """#

  /// The style sheet, for light and dark, wide and narrow screens.
  static let style = #"""
    :root { color-scheme: light dark; font: 15px/1.45 system-ui, sans-serif; font-variant-numeric: tabular-nums;
      --back: #f5f6f8; --card: #fff; --line: #e3e6eb; --text: #1c2128; --soft: #616b79; --good: #1f8551; --bad: #c23934;
      --warn: #b7791f; --c0: #3569c8; --c1: #c76a26; --c2: #168a82; --c3: #8a5bc2; --c4: #bb4d86; }
    @media (prefers-color-scheme: dark) { :root { --back: #13161a; --card: #1b1f25; --line: #2d333c; --text: #e4e7eb;
      --soft: #98a2b0; --good: #52c085; --bad: #ff8178; --warn: #dcae55; --c0: #74a7f7; --c1: #eb9c5c; --c2: #4cc4b9;
      --c3: #b795e8; --c4: #e887b8; } }
    * { box-sizing: border-box; margin: 0; min-width: 0; }
    [hidden] { display: none !important; }
    body { background: var(--back); color: var(--text); }
    main { max-width: 82rem; margin: auto; padding: 1.2rem; }
    main, #cluster, #browser, #charts, .pair { display: grid; gap: .9rem; }
    #charts { grid-template-columns: repeat(auto-fill, minmax(min(21rem, 100%), 1fr)); }
    .pair { grid-template-columns: 3fr 2fr; }
    #browser .pair { grid-template-columns: 2fr 3fr; align-items: start; }
    .pair > :has(+ [hidden]) { grid-column: 1 / -1; }
    .old #cluster { opacity: .55; }
    header, .bar, form { display: flex; flex-wrap: wrap; align-items: center; gap: .5rem 1rem; }
    h1 { font-size: 1.25rem; margin-right: auto; overflow-wrap: anywhere; }
    h1, h2, h3 { font-weight: 600; }
    h2, h3 { font-size: .95rem; }
    section h2 { margin-bottom: .5rem; }
    h1 span, h2 span { font-size: .87rem; font-weight: normal; color: var(--soft); margin-left: .3rem; }
    .bar nav { margin-left: auto; }
    #user:empty { display: none; }
    .card { background: var(--card); border: 1px solid var(--line); border-radius: .6rem; padding: .9rem 1.1rem; }
    .soft, caption { color: var(--soft); }
    dt, th, label, .note, .top, .axis, li { font-size: .8rem; font-weight: normal; color: var(--soft); }
    .note { margin-top: .5rem; }
    a { color: var(--c0); text-decoration: none; }
    td a:hover { text-decoration: underline; }
    button, input, nav a { font: inherit; font-size: .87rem; color: var(--text); background: var(--card); padding: .35rem .8rem;
      border: 1px solid var(--line); border-radius: .4rem; }
    button { cursor: pointer; }
    section button { margin-top: .6rem; }
    nav { display: flex; }
    nav > :not([aria-current=true]) { background: none; border-color: transparent; color: var(--soft); }
    #banner { border-left: .3rem solid var(--soft); overflow-wrap: anywhere; }
    #banner:has(.good) { border-left-color: var(--good); }
    #banner:has(.bad) { border-left-color: var(--bad); }
    #spare, #about, #user { font-size: .87rem; }
    #about { margin-bottom: .5rem; }
    dl { display: flex; flex-wrap: wrap; gap: .7rem 1.6rem; }
    dl div { flex: 1 1 auto; }
    #facts div { min-width: 5rem; }
    dd { font-size: 1.15rem; overflow-wrap: anywhere; }
    #counts { margin-bottom: .7rem; }
    .scroll { overflow: auto; scrollbar-width: thin; margin-right: -.6rem; padding-right: .6rem; }
    .short { max-height: 21rem; } .shorter { max-height: 17rem; } .tall { max-height: 68vh; }
    table { border-collapse: collapse; width: 100%; font-size: .87rem; }
    caption { caption-side: bottom; text-align: left; padding: .4rem 0; }
    th, td { padding: .4rem .5rem; text-align: right; vertical-align: baseline; white-space: nowrap; }
    th:first-child, td:first-child { padding-left: 0; text-align: left; }
    th:last-child, td:last-child { padding-right: 0; }
    td { border-top: 1px solid var(--line); }
    #members tr > :nth-child(2), #slow tr > :nth-child(2), #clients tr > :nth-child(2) { text-align: left; }
    .text, .data { text-align: left; white-space: pre-wrap; overflow-wrap: anywhere; overflow: hidden; unicode-bidi: isolate; }
    .data, input { font-family: ui-monospace, monospace; }
    #events .text, #slow .data { width: 100%; }
    #value td:first-child:not(:last-child) { width: 30%; }
    #found [aria-current=true] { color: var(--text); font-weight: bold; }
    .dot::before, li::before { content: ""; display: inline-block; width: .5rem; height: .5rem; margin-right: .45rem;
      border-radius: 50%; background: var(--hue, var(--line)); }
    .good { --hue: var(--good); } .warning { --hue: var(--warn); } .change { --hue: var(--c3); }
    .bad, .error, .critical { --hue: var(--bad); }
    td.bad { color: var(--bad); white-space: normal; }
    .share { width: 5rem; height: .4rem; border-radius: .2rem; display: inline-block;
      background: linear-gradient(90deg, var(--c0) var(--part), var(--line) 0); }
    figcaption, .axis { display: flex; justify-content: space-between; align-items: baseline; }
    svg { display: block; width: 100%; height: 6rem; margin: .3rem 0 .2rem; overflow: visible; touch-action: pan-y; }
    path { fill: none; vector-effect: non-scaling-stroke; stroke-linejoin: round; stroke-linecap: round; }
    g path { stroke: var(--hue); stroke-width: 1.7; }
    .rules { stroke: var(--line); } .pointer { stroke: var(--soft); }
    .marks { stroke: var(--soft); stroke-dasharray: 1 4; }
    ul { list-style: none; padding: .3rem 0 0; overflow-wrap: anywhere; }
    li b { float: right; color: var(--text); font-weight: normal; margin-left: .4rem; }
    form { align-items: end; }
    label { display: grid; flex: 1 1 8rem; gap: .2rem; }
    label + label { flex-grow: 3; }
    @media (max-width: 58rem) {
      main { padding: .7rem; }
      .pair, #browser .pair { grid-template-columns: 1fr; }
      #opened { order: -1; }
      #facts { display: grid; grid-template-columns: repeat(auto-fill, minmax(9rem, 1fr)); column-gap: .6rem; }
      dd { font-size: 1rem; }
      .share { width: 2.5rem; }
      #members thead, #slow tr > :nth-child(3) { display: none; }
      #members tr { display: grid; grid-template-columns: repeat(3, 1fr); gap: .3rem; padding: .7rem 0; border-top: 1px solid var(--line); }
      #members td { border: 0; padding: 0; text-align: left; white-space: normal; }
      #members td:first-child { grid-column: span 2; font-weight: 600; overflow-wrap: anywhere; }
      #members td:nth-child(n+3)::before { content: attr(data-head); display: block; font-size: .8rem; color: var(--soft); }
    }
    """#
}

<status>
  <facts>
    <departed node="2"/>
  </facts>
</status>
